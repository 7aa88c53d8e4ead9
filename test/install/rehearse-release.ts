import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { parse } from 'yaml';
import { linkPackages } from '../harness/installed-app.js';

const run = promisify(execFile);
const WORKFLOW = join(import.meta.dirname, '../../.github/workflows/release.yml');

interface Workflow {
  readonly jobs: { readonly publish: { readonly steps: readonly { readonly name?: string; readonly run?: string }[] } };
}

export interface Release {
  readonly version: string;
  readonly tarball: string;
  /** What `npm publish` printed. */
  readonly published: string;
  readonly registryCalls: readonly string[];
}

/**
 * Runs the release workflow in a clone of `repository`, and pushes the `release` branch to it. `npm ci` is replaced by links to the installed
 * packages. `npm publish` is a dry run against an empty registry in this process.
 */
export async function rehearseRelease(folder: string, repository: string, env: NodeJS.ProcessEnv): Promise<Release> {
  const clone = join(folder, 'clone');
  const temp = join(folder, 'temp');
  mkdirSync(temp);
  await run('git', ['clone', '--quiet', repository, clone]);
  linkWorkspace(clone);
  const { version } = JSON.parse(readFileSync(join(clone, 'package.json'), 'utf8')) as { version: string };

  const registryCalls: string[] = [];
  const registry = createServer((request, response) => {
    registryCalls.push(`${request.method} ${request.url}`);
    response.writeHead(404, { 'content-type': 'application/json' }).end('{}');
  });
  await once(registry.listen(0, '127.0.0.1'), 'listening');

  const github = {
    GITHUB_REF_NAME: `v${version}`,
    GITHUB_REPOSITORY: 'example/orchd',
    GITHUB_SERVER_URL: 'https://git.example',
    RUNNER_TEMP: temp,
  };
  const dryRun = {
    npm_config_dry_run: 'true',
    npm_config_registry: `http://127.0.0.1:${(registry.address() as AddressInfo).port}/`,
  };
  let published = '';
  try {
    const { publish } = (parse(readFileSync(WORKFLOW, 'utf8')) as Workflow).jobs;
    for (const { run: script } of publish.steps) {
      if (script === undefined || script.startsWith('npm ci')) continue;
      const isPublishing = script.includes('npm publish');
      // GitHub also runs each step with `bash -e`.
      const options = { cwd: clone, env: { ...env, ...github, ...(isPublishing && dryRun) }, maxBuffer: 1 << 26 };
      const { stdout } = await run('bash', ['-e', '-c', script], options);
      if (isPublishing) published = stdout;
    }
  } finally {
    registry.close();
  }
  return { version, tarball: join(temp, `orchd-${version}.tgz`), published, registryCalls };
}

/** Creates the node_modules that `npm ci` would create. */
function linkWorkspace(clone: string): void {
  linkPackages(clone);
  for (const name of readdirSync(join(clone, 'libs'))) symlinkSync(join(clone, 'libs', name), join(clone, 'node_modules/@orchd', name));
}

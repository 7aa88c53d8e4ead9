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
  readonly jobs: Record<string, { readonly steps?: readonly { readonly run?: string }[] }>;
}

export interface Release {
  readonly version: string;
  /** The tarball of `npm pack`. */
  readonly tarball: string;
  /** What the workflow printed. */
  readonly published: string;
  readonly registryCalls: readonly string[];
}

/** Runs the release workflow for the version in `repository`. `npm publish` is a dry run against an empty registry in this process. */
export async function rehearseRelease(folder: string, repository: string, env: NodeJS.ProcessEnv): Promise<Release> {
  const registryCalls: string[] = [];
  const registry = createServer((request, response) => {
    registryCalls.push(`${request.method} ${request.url}`);
    response.writeHead(404, { 'content-type': 'application/json' }).end('{}');
  });
  await once(registry.listen(0, '127.0.0.1'), 'listening');
  const local = { ...env, HOME: folder, npm_config_registry: `http://127.0.0.1:${(registry.address() as AddressInfo).port}/` };
  try {
    return { ...(await runWorkflow(folder, repository, local, { npm_config_dry_run: 'true' })), registryCalls };
  } finally {
    registry.close();
  }
}

/**
 * Runs the steps of all jobs for the latest commit of `repository`, and pushes the `release` branch to it. `npm ci` is replaced by links to
 * the installed packages.
 *
 * @param publishing further variables for the step that publishes
 */
export async function runWorkflow(
  folder: string,
  repository: string,
  env: NodeJS.ProcessEnv,
  publishing: NodeJS.ProcessEnv = {},
): Promise<Omit<Release, 'registryCalls'>> {
  if (!env.npm_config_registry?.startsWith('http://127.0.0.1:')) throw new Error('a rehearsal may publish only to a registry on loopback');
  const clone = join(folder, 'clone');
  const temp = join(folder, 'temp');
  mkdirSync(temp);
  await run('git', ['clone', '--quiet', repository, clone]);
  linkWorkspace(clone);
  const { version } = JSON.parse(readFileSync(join(clone, 'package.json'), 'utf8')) as { version: string };
  const github = {
    GITHUB_REF_NAME: `v${version}`,
    GITHUB_REPOSITORY: 'example/orchd',
    GITHUB_SERVER_URL: 'https://git.example',
    RUNNER_TEMP: temp,
  };
  let published = '';
  const { jobs } = parse(readFileSync(WORKFLOW, 'utf8')) as Workflow;
  for (const { run: script } of Object.values(jobs).flatMap(({ steps = [] }) => steps)) {
    if (script === undefined || script.startsWith('npm ci')) continue;
    // The job that publishes has no checkout.
    const [cwd, variables] = script.includes('npm publish') ? [temp, publishing] : [clone, {}];
    // GitHub also runs each step with `bash -e`.
    published += (await run('bash', ['-e', '-c', script], { cwd, env: { ...env, ...github, ...variables }, maxBuffer: 1 << 26 })).stdout;
  }
  return { version, tarball: join(temp, `tarball/orchd-${version}.tgz`), published };
}

/** Creates the node_modules that `npm ci` would create. */
export function linkWorkspace(clone: string): void {
  linkPackages(clone);
  for (const name of readdirSync(join(clone, 'libs'))) symlinkSync(join(clone, 'libs', name), join(clone, 'node_modules/@orchd', name));
}

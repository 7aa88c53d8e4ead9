import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { call, eventually, freePort } from '../harness/index.js';
import { env, QUIET, run } from './install-fixture.js';

/** These are not dev dependencies, because an install from Git would download them. */
const TOOLS = ['verdaccio@6.8.0', 'pnpm@10.34.11', 'yarn@1.22.22', '@yarnpkg/cli-dist@4.19.0'];

export interface LocalRegistry {
  /** An environment in which every package manager knows only this registry, and has none of the user's settings or logins. */
  readonly env: NodeJS.ProcessEnv;
  stop(): Promise<unknown>;
}

/** Installs the package managers in `home`, and starts Verdaccio on loopback. It reads all packages but orchd's from the user's registry. */
export async function startRegistry(home: string): Promise<LocalRegistry> {
  await run(home, 'npm', 'install', ...QUIET, '--prefer-offline', '--ignore-scripts', `--prefix=${home}`, ...TOOLS);
  const own = { access: '$all', publish: '$all' };
  const config = {
    storage: 'storage',
    max_body_size: '50mb',
    uplinks: { outside: { url: (await run(home, 'npm', 'config', 'get', 'registry')).trim(), maxage: '1h' } },
    packages: { orchd: own, '**': { access: '$all', proxy: 'outside' } },
  };
  writeFileSync(join(home, 'registry.yaml'), JSON.stringify(config));
  const port = await freePort();
  const url = `http://127.0.0.1:${port}/`;
  writeFileSync(
    join(home, '.npmrc'),
    `registry=${url}\n${url.slice('http:'.length)}:_authToken=none\naudit=false\nupdate-notifier=false\n`,
  );
  writeFileSync(join(home, '.yarnrc'), `registry "${url}"\ncache-folder "${home}/yarn"\ndisable-self-update-check true\n`);
  // Yarn 4 would otherwise hold back a version that has just been published.
  const yarn = { npmRegistryServer: url, unsafeHttpWhitelist: ['127.0.0.1'], enableTelemetry: false, npmMinimalAgeGate: 0 };
  writeFileSync(join(home, '.yarnrc.yml'), JSON.stringify(yarn));
  writeFileSync(join(home, '.gitconfig'), '[user]\nname = test\nemail = test@example.org\n');

  const args = ['node_modules/verdaccio/bin/verdaccio', '--config', 'registry.yaml', '--listen', url];
  const server = spawn(process.execPath, args, { cwd: home, env, stdio: ['ignore', 'ignore', 'inherit'] });
  const exited = once(server, 'close');
  await eventually('the registry to listen', () => call(port, 'GET', '/-/ping').catch(() => null));
  return {
    env: { PATH: env.PATH, HOME: home, npm_config_registry: url },
    stop() {
      server.kill('SIGKILL');
      return exited;
    },
  };
}

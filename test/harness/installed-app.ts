import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);
const WORKSPACE = join(import.meta.dirname, '../..');
const SHARED = join(WORKSPACE, 'node_modules');

export interface Manifest {
  readonly exports: Record<string, string>;
  readonly dependencies: Record<string, string>;
  readonly optionalDependencies: Record<string, string>;
  readonly peerDependencies: Record<string, string>;
}

/** Links the workspace's third-party packages into a directory's node_modules. */
export function linkPackages(folder: string): void {
  const modules = join(folder, 'node_modules');
  mkdirSync(join(modules, '@orchd'), { recursive: true });
  for (const name of readdirSync(SHARED)) {
    if (name !== '@orchd' && name !== 'orchd' && name !== '.cache') symlinkSync(join(SHARED, name), join(modules, name));
  }
}

/**
 * An example application installed outside the workspace. `orchd` is unpacked from its tarball, so a file that the tarball lacks is missing
 * here too. Other packages are linked from the workspace, so no network is needed.
 */
export class InstalledApp {
  readonly folder = mkdtempSync(join(tmpdir(), 'orchd-installed-'));
  readonly #modules = join(this.folder, 'node_modules');
  /** Where `orchd` is installed. */
  readonly orchd = join(this.#modules, 'orchd');

  /** Resolves with the paths of the files in the tarball. */
  async install(sources: string): Promise<string[]> {
    linkPackages(this.folder);
    for (const part of ['src', 'package.json', 'tsconfig.json'])
      cpSync(join(WORKSPACE, sources, part), join(this.folder, part), { recursive: true });
    return this.#unpack();
  }

  get manifest(): Manifest {
    return JSON.parse(readFileSync(join(this.orchd, 'package.json'), 'utf8')) as Manifest;
  }

  /** Compiles the application against the types of the packages. Rejects with the compiler's output. */
  async build(...flags: string[]): Promise<void> {
    const tsc = join(SHARED, 'typescript/bin/tsc');
    await run(process.execPath, [tsc, '--pretty', 'false', ...flags], { cwd: this.folder }).catch((error: { stdout: string }) => {
      throw new Error(error.stdout);
    });
  }

  /** Runs Node in the application's directory, and resolves with its stdout when it exits. */
  async run(args: readonly string[], env: Record<string, string> = {}): Promise<string> {
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('ORCHD_') && name !== 'NODE_OPTIONS');
    const options = { cwd: this.folder, env: { ...Object.fromEntries(inherited), UV_THREADPOOL_SIZE: '16', ...env } };
    const { stdout } = await run(process.execPath, args, options);
    return stdout;
  }

  /** Runs `use` while a package of the application is missing. */
  async without(name: string, use: () => Promise<void>): Promise<void> {
    const place = join(this.#modules, name);
    const scope = join(this.#modules, name.split('/')[0]!);
    const linked = join(SHARED, name.split('/')[0]!);
    rmSync(scope);
    if (scope !== place) {
      mkdirSync(scope);
      for (const other of readdirSync(linked)) if (join(scope, other) !== place) symlinkSync(join(linked, other), join(scope, other));
    }
    try {
      await use();
    } finally {
      rmSync(scope, { recursive: true, force: true });
      symlinkSync(linked, scope);
    }
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true });
  }

  async #unpack(): Promise<string[]> {
    const args = ['pack', '--json', '--ignore-scripts', '--pack-destination', this.folder];
    const { stdout } = await run('npm', args, { cwd: WORKSPACE, maxBuffer: 1 << 24 });
    const [{ filename, files }] = JSON.parse(stdout) as [{ filename: string; files: { path: string }[] }];
    mkdirSync(this.orchd);
    await run('tar', ['-xzf', join(this.folder, filename), '-C', this.orchd, '--strip-components=1']);
    return files.map(({ path }) => path);
  }
}

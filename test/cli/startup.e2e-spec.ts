import { describe, expect, it } from '@jest/globals';
import { chmodSync, readFileSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { createHash } from 'node:crypto';
import { createServer, type AddressInfo } from 'node:net';
import { once } from 'node:events';
import { join } from 'node:path';
import { JobClient, ServiceFixture, type ServiceProcess } from '../harness/index.js';

const IS_ROOT = process.getuid?.() === 0;
const NOBODY = 65_534;

const orchd = new ServiceFixture();

/** Captures the name, contents and modification time of every file in a directory. */
function contents(folder: string): unknown {
  return readdirSync(folder)
    .sort()
    .map((name) => {
      const { size, mtimeMs, mode } = statSync(join(folder, name));
      return {
        name,
        size,
        mtimeMs,
        mode,
        sha256: createHash('sha256')
          .update(readFileSync(join(folder, name)))
          .digest('hex'),
      };
    });
}

async function expectRefusal(service: ServiceProcess, code: number): Promise<string[]> {
  expect(await service.exited).toEqual({ code, signal: null });
  expect(service.stderr).not.toMatch(/\n\s+at /);
  return service.stderr.trimEnd().split('\n');
}

describe('--help and --version', () => {
  it('starts with the commands and their address, and puts every flag of the service in a group', async () => {
    const help = orchd.launchBare({ flags: ['--help'] });
    await help.exited;
    expect(help.stdout.split('\n').slice(0, 12).join('\n')).toMatch(/ORCHD_URL[^]*\n {2}enqueue /);
    expect(help.stdout).toMatch(/\nService flags for Redis:\n {2}--redis-url /);
    expect(/\nOptions:\n([^]*?)\n\n/.exec(help.stdout)![1]!.match(/--\w+/g)).toEqual(['--version', '--help']);
  });

  it('print to stdout and exit 0', async () => {
    const help = orchd.launchBare({ flags: ['--help'] });
    expect(await help.exited).toEqual({ code: 0, signal: null });
    expect(help.stdout).toContain('--hb-timeout-ms <ms>');
    const version = orchd.launchBare({ flags: ['--version'] });
    expect(await version.exited).toEqual({ code: 0, signal: null });
    expect(version.stdout).toMatch(/^\d+\.\d+\.\d+(-\S+)?\n$/);
  });
});

describe('invalid settings', () => {
  it('are all reported, one per line with flag and variable, and cause exit code 78 before anything is created', async () => {
    const cwd = orchd.folder();
    const service = orchd.launchBare({ flags: ['--port', '1e3', '--wrong', '--fsync=maybe'], env: { ORCHD_WORKERS: '0' }, cwd });
    const lines = await expectRefusal(service, 78);
    expect(lines).toHaveLength(4);
    for (const name of ['--port (ORCHD_PORT)', '--wrong', '--fsync (ORCHD_FSYNC)', '--workers (ORCHD_WORKERS)']) {
      expect(lines).toContainEqual(expect.stringContaining(name));
    }
    expect(service.stdout).toBe('');
    expect(readdirSync(cwd)).toEqual([]);
  });

  it('include a host address that this machine does not have, and no data directory is created', async () => {
    const parent = orchd.folder();
    const service = orchd.launch({ flags: ['--host', '203.0.113.1', '--open-hosts', '*'], dataDir: join(parent, 'a/b') });
    expect(await expectRefusal(service, 78)).toEqual([expect.stringContaining('203.0.113.1')]);
    expect(readdirSync(parent)).toEqual([]);
  });
});

describe('startup', () => {
  it('logs one line with version, address, storage, durability and workers', async () => {
    const service = await orchd.start({ flags: ['--workers', '3'] });
    const line = await service.logged(({ msg }) => msg.includes('is ready'));
    expect(line).toMatchObject({
      level: 'info',
      version: expect.stringMatching(/^\d/),
      url: service.url,
      storage: 'wal',
      durability: 'fsync',
      workers: 'default:3',
    });
  });

  it('logs its queues, their workers and the number of its handlers once', async () => {
    const service = await orchd.start({ flags: ['--workers', '3'] });
    await service.logged(({ msg }) => msg.includes('is ready'));
    expect(service.log.filter(({ msg }) => msg.startsWith('started'))).toMatchObject([
      { level: 'info', msg: expect.stringMatching(/^started 3 workers \(default: 3\) with [1-9]\d* handlers$/) },
    ]);
  });

  it('creates the data directory, accessible only to its owner', async () => {
    const dataDir = join(orchd.folder(), 'a/b');
    await orchd.start({ dataDir });
    expect(statSync(dataDir).mode & 0o777).toBe(0o700);
  });

  it('reads settings from the environment, and lets flags override them', async () => {
    const service = await orchd.start({
      flags: ['--workers', '2'],
      env: { ORCHD_WORKERS: '7', ORCHD_STORAGE: 'redis' },
      storage: 'memory',
    });
    const { workers, storage } = await new JobClient(service).stats();
    expect(workers).toMatchObject({ configured: 2 });
    expect(storage).toMatchObject({ kind: 'memory' });
  });
});

describe('a data directory that another process has locked', () => {
  it('causes exit code 75 and one line of output, and no byte of it changes', async () => {
    const dataDir = orchd.folder();
    const first = await orchd.start({ dataDir, flags: ['--hb-timeout-ms', '60000'] });
    const jobs = new JobClient(first);
    const id = await jobs.accepted({ hang_prob: 1 });
    const running = await jobs.reached(id, 'active');
    // A running service writes to its log now and then, so it is stopped during the comparison.
    await first.freeze();
    const quiet = contents(dataDir);

    const second = orchd.launch({ dataDir, flags: ['--lock-wait', '0'] });
    expect(await expectRefusal(second, 75)).toEqual([expect.stringContaining(dataDir)]);
    expect(contents(dataDir)).toEqual(quiet);
    first.signal('SIGCONT');
    expect(await jobs.get(id)).toEqual(running);
  });
});

describe('a port that is in use', () => {
  it('causes exit code 75 and one line of output, and no job is requeued', async () => {
    const dataDir = orchd.folder();
    const first = await orchd.start({ dataDir, flags: ['--hb-timeout-ms', '60000'] });
    const id = await new JobClient(first).accepted({ hang_prob: 1 });
    await new JobClient(first).reached(id, 'active');
    await first.kill();
    const left = contents(dataDir);

    const occupant = createServer().listen(0, '127.0.0.1');
    await once(occupant, 'listening');
    const { port } = occupant.address() as AddressInfo;
    const second = orchd.launch({ dataDir, port });
    expect(await expectRefusal(second, 75)).toEqual([expect.stringContaining(`127.0.0.1:${port}`)]);
    expect(contents(dataDir)).toEqual(left);
    occupant.close();
  });
});

describe('an unusable data directory', () => {
  it('causes exit code 74 before the service listens, if it is a file', async () => {
    const file = join(orchd.folder(), 'file');
    writeFileSync(file, 'mine');
    for (const dataDir of [file, join(file, 'below')]) {
      const service = orchd.launch({ dataDir });
      expect(await expectRefusal(service, 74)).toEqual([expect.stringContaining(dataDir)]);
      expect(service.stdout).toBe('');
    }
    expect(readFileSync(file, 'utf8')).toBe('mine');
  });

  it('causes exit code 74 before the service listens, if its permissions deny access', async () => {
    const dataDir = orchd.folder();
    chmodSync(dataDir, IS_ROOT ? 0o700 : 0o000);
    // Permissions do not apply to root, so the service runs as another user in that case.
    const service = orchd.launch({ dataDir, ...(IS_ROOT && { uid: NOBODY }) });
    expect(await expectRefusal(service, 74)).toEqual([expect.stringContaining('permission denied')]);
    expect(service.stdout).toBe('');
  });
});

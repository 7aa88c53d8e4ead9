// The script that sends only the changed segments of a backup runs with the real rsync. A directory replaces the other host.
import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { mkdirSync, readdirSync, readFileSync, readlinkSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createQueue, type Queue } from 'orchd';
import { Guide } from '../harness/guide.js';
import { command, describeWith, eventually, ServiceFixture } from '../harness/index.js';

jest.setTimeout(300_000);

const MAIN = join(import.meta.dirname, '../../dist/service/main.js');
const guide = new Guide('operations/log-commands.md').section('Sending only the changed segments');
const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };

const PROGRAMS = {
  orchd: 'exec "$NODE" "$MAIN" "$@"',
  // Runs can be less than a second apart, so they are numbered.
  date: 'echo "run-$RUN"',
  // The connection breaks after `BREAK_AFTER` bytes. The command `MEANWHILE` runs while the script is connecting.
  ssh: `
    shift
    sh -c "$MEANWHILE" </dev/null >&2
    cd "$REMOTE"
    if [ -n "$BREAK_AFTER" ]; then dd bs=1 count="$BREAK_AFTER" | sh -c "$*"; else exec sh -c "$*"; fi`,
};

const segmentsIn = (directory: string): string[] =>
  readdirSync(directory)
    .filter((name) => /^wal-\d+\.log$/.test(name))
    .sort();

describeWith([command('rsync'), command('flock')], 'sending only the changed segments', () => {
  let local: string;
  let remote: string;
  let queue: Queue;
  let runs: number;
  // Hooks run in the order of their definition, and the queue must close before the fixture deletes its directory.
  afterEach(() => queue.close());
  const services = new ServiceFixture();

  beforeEach(async () => {
    local = services.folder();
    remote = services.folder();
    runs = 0;
    mkdirSync(join(local, 'bin'));
    for (const [name, body] of Object.entries(PROGRAMS)) writeFileSync(join(local, 'bin', name), `#!/bin/sh\n${body}\n`, { mode: 0o755 });
    writeFileSync(join(local, 'send.sh'), guide.source(0, 'sh'));
    queue = await createQueue({ dataDir: join(local, 'data'), walSegmentBytes: 65_536, log });
  });

  async function shell(line: string, cwd: string, variables: NodeJS.ProcessEnv = {}): Promise<{ code: number | null; stderr: string }> {
    const PATH = `${join(local, 'bin')}:${process.env.PATH}`;
    const env = { PATH, NODE: process.execPath, MAIN, REMOTE: remote, RSYNC_RSH: join(local, 'bin/ssh'), ...variables };
    const child = services.launchBare({ command: ['sh', '-c', line], flags: [], cwd, env });
    return { code: (await child.exited).code, stderr: child.stderr };
  }

  const send = (variables: NodeJS.ProcessEnv = {}) => shell('sh send.sh', local, { RUN: String(++runs), ...variables });
  const onRemote = (...path: string[]): string => join(remote, 'orchd', ...path);

  /** Ten jobs fill more than a segment. */
  async function addJobs(count: number): Promise<string[]> {
    const ids: string[] = [];
    while (ids.length < count) ids.push((await queue.enqueue({ type: 'job', payload: 'x'.repeat(8000) })).id);
    return ids;
  }

  async function restoredIds(): Promise<string[]> {
    expect(await shell(guide.quote(/^ {4}(orchd backup .*)$/m), remote)).toMatchObject({ code: 0 });
    const restored = await createQueue({ dataDir: join(remote, 'restored'), log });
    const { jobs } = await restored.list({ limit: 100 }).finally(() => restored.close());
    rmSync(join(remote, 'restored'), { recursive: true });
    return jobs.map(({ id }) => id).sort();
  }

  it('sends the newest and the new segments, and restores every job after the older backup is deleted', async () => {
    const ids = await addJobs(30);
    expect(await send()).toMatchObject({ code: 0 });
    const complete = segmentsIn(onRemote('run-1')).slice(0, -1);
    expect(complete.length).toBeGreaterThan(2);
    // The two backups may otherwise be written in the same second, which rsync would take for the same time.
    for (const name of complete) utimesSync(onRemote('run-1', name), 0, 0);

    ids.push(...(await addJobs(10)));
    expect(await send()).toMatchObject({ code: 0 });
    // A file that rsync has sent has only one link.
    expect(segmentsIn(onRemote('latest')).filter((name) => statSync(onRemote('latest', name)).nlink > 1)).toEqual(complete);
    rmSync(onRemote('run-1'), { recursive: true });
    expect(await restoredIds()).toEqual(ids.sort());
  });

  it('keeps the last backup if the connection breaks, and drops the segments that compaction has deleted since', async () => {
    const ids = await addJobs(10);
    expect(await send()).toMatchObject({ code: 0 });
    const later = await addJobs(30);
    expect((await send({ BREAK_AFTER: '100000' })).code).not.toBe(0);
    const arrived = segmentsIn(onRemote('incoming'));
    expect(arrived.length).toBeGreaterThan(0);
    expect(await restoredIds()).toEqual(ids.sort());

    for (const id of later) await queue.delete(id);
    await eventually('the compaction of the segments that arrived', async () => {
      for (const id of await addJobs(10)) await queue.delete(id);
      return segmentsIn(join(local, 'data'))[0]! > arrived.at(-1)!;
    });
    ids.push(...(await addJobs(1)));
    expect(await send()).toMatchObject({ code: 0 });
    expect(readdirSync(onRemote('latest'))).toEqual(readdirSync(join(local, 'backup')));
    expect(await restoredIds()).toEqual(ids.sort());
  });

  it('keeps the last backup if a second run overlaps it, or the next backup fails', async () => {
    const ids = await addJobs(10);
    expect(await send({ MEANWHILE: 'MEANWHILE= RUN=overlapping sh send.sh' })).toMatchObject({ code: 0 });

    const oldest = join(local, 'data', segmentsIn(join(local, 'data'))[0]!);
    writeFileSync(oldest, readFileSync(oldest).fill('y', 20_000, 20_100));
    expect(await send()).toEqual({ code: expect.any(Number), stderr: expect.stringContaining('damaged') });
    expect(readdirSync(onRemote())).toEqual(['latest', 'run-1']);
    expect(readlinkSync(onRemote('latest'))).toBe('run-1');
    expect(await restoredIds()).toEqual(ids.sort());
  });
});

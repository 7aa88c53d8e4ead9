import { existsSync, readFileSync } from 'node:fs';
import { SandboxFixture } from './sandbox.fixture.js';

/** Creates a module that first writes its process ID to a file that the test can read. */
const TELL = (file: string): string =>
  `import { writeFileSync } from 'node:fs'; const tell = (pid = process.pid) => writeFileSync(${JSON.stringify(file)}, String(pid));`;

describe('A handler in a process', () => {
  let fixture: SandboxFixture;
  beforeEach(async () => {
    fixture = await SandboxFixture.create({ heartbeatTimeoutMs: 200 }, 'process');
  });
  afterEach(() => fixture.close());

  /** Reads the process ID that a handler has written. */
  async function told(name: string): Promise<number> {
    const file = fixture.file(name);
    await fixture.until(
      () => existsSync(file) && readFileSync(file, 'utf8') !== '',
      () => `${name} to be told`,
    );
    return Number(readFileSync(file, 'utf8'));
  }

  async function gone(pid: number): Promise<void> {
    await fixture.until(
      () => !isAlive(pid),
      () => `process ${pid} to be gone`,
    );
  }

  it('that is killed while it runs loses its job at once, and another process completes it', async () => {
    const file = fixture.file('pid');
    fixture.handler(
      'victim',
      `${TELL(file)} import { existsSync } from 'node:fs';
       export const handle = () => { if (existsSync(${JSON.stringify(file)})) return 'done'; tell(); for (;;); }`,
      { heartbeatTimeoutMs: 600_000 },
    );
    const id = await fixture.enqueue('victim');
    process.kill(await told('pid'), 'SIGKILL');
    expect(await fixture.done(id)).toMatchObject({ attempts: 1, requeues: 0, starts: 2 });
    expect((await fixture.storage.get(id))!.error).toMatchObject({ code: 'crashed', message: 'the process was killed by SIGKILL' });
  });

  it('that kills itself every time leaves its job dead after the last attempt', async () => {
    fixture.handler('suicide', `export const handle = () => { process.kill(process.pid, 'SIGKILL'); for (;;); }`);
    const job = await fixture.dead(await fixture.enqueue('suicide', { maxAttempts: 3 }));
    expect(job).toMatchObject({ attempts: 3, error: { code: 'crashed' } });
    expect(fixture.pool.snapshot().workers).toMatchObject({ healthy: 16, busy: 0, zombies: 0, replaced: 3 });
  });

  it('that is frozen is detected and killed, and resuming it changes nothing', async () => {
    const file = fixture.file('pid');
    fixture.handler(
      'frozen',
      `${TELL(file)} import { existsSync } from 'node:fs';
       export const handle = (job, ctx) => { if (existsSync(${JSON.stringify(file)})) return 'second';
         tell(); return new Promise(() => setInterval(() => ctx.heartbeat(), 5)) }`,
    );
    const id = await fixture.enqueue('frozen');
    const pid = await told('pid');
    process.kill(pid, 'SIGSTOP');
    expect(await fixture.done(id)).toMatchObject({ requeues: 1, result: '"second"' });
    await gone(pid);
    expect(fixture.pool.snapshot().workers).toMatchObject({ configured: 16, healthy: 16, busy: 0, zombies: 0, replaced: 1 });
  });

  it.each([
    ['hangs', `for (;;);`],
    ['dies', `setTimeout(() => process.exit(1), 50); return new Promise(() => {})`],
  ])('that %s leaves no child processes behind', async (_title, deed) => {
    const file = fixture.file('grandchild');
    fixture.handler(
      'parent',
      `${TELL(file)} import { spawn } from 'node:child_process';
       export const handle = () => { tell(spawn('sleep', ['600'], { stdio: 'ignore' }).pid); ${deed} }`,
    );
    const id = await fixture.enqueue('parent', { maxRequeues: 0, maxAttempts: 1 });
    const pid = await told('grandchild');
    await fixture.dead(id);
    await gone(pid);
  });

  it('that is cancelled leaves no detached programs behind, and spares those of another job', async () => {
    // The program starts a second session, in which `sleep` outlives its parent.
    const script = `setsid sh -c '(sleep 150 & echo $! > "$0.new"); mv "$0.new" "$0"; sleep 150' "$0" & wait`;
    fixture.handler(
      'browser',
      `import { spawn } from 'node:child_process';
       export const handle = (job) => new Promise(() => spawn('sh', ['-c', ${JSON.stringify(script)}, job.payload], { detached: true }))`,
      { heartbeatTimeoutMs: 600_000 },
    );
    const id = await fixture.enqueue('browser', { payload: fixture.file('cancelled') });
    await fixture.enqueue('browser', { payload: fixture.file('other') });
    const [cancelled, other] = [await told('cancelled'), await told('other')];
    await fixture.queue.cancel(id);
    await gone(cancelled);
    expect(isAlive(other)).toBe(true);
    await fixture.pool.finish();
    await gone(other);
  });

  it('that is cancelled spares only the detached programs without pipes that an earlier job has started', async () => {
    fixture.handler(
      'launcher',
      `import { spawn } from 'node:child_process'; import { writeFileSync } from 'node:fs';
       const start = (stdio, detached = true) => spawn('sleep', ['150'], { detached, stdio }).pid;
       const ofModule = start('ignore');
       export function handle({ payload: file }) {
         if (!file) return { spared: [start('ignore'), start('inherit')], killed: [ofModule, start('pipe'), start(['ignore', 'ignore', 'ignore', 'pipe']), start('ignore', false)] };
         writeFileSync(file, String(start('ignore')));
         return new Promise(() => {});
       }`,
      { heartbeatTimeoutMs: 600_000 },
    );
    const { result } = await fixture.done(await fixture.enqueue('launcher', { payload: '' }));
    const { spared, killed } = JSON.parse(result!) as { spared: number[]; killed: number[] };
    const id = await fixture.enqueue('launcher', { payload: fixture.file('own') });
    const own = await told('own');
    await fixture.queue.cancel(id);
    for (const pid of [...killed, own]) await gone(pid);
    const survivors = spared.filter(isAlive);
    for (const pid of survivors) process.kill(pid, 'SIGKILL');
    expect(survivors).toEqual(spared);
  });

  it('that is idle at a shutdown spares a program that it has detached', async () => {
    fixture.handler(
      'launcher',
      `import { spawn } from 'node:child_process';
       export const handle = () => spawn('sleep', ['600'], { detached: true, stdio: 'ignore' }).pid`,
    );
    const pid = Number((await fixture.done(await fixture.enqueue('launcher'))).result);
    await fixture.pool.finish();
    expect(isAlive(pid)).toBe(true);
    process.kill(pid, 'SIGKILL');
  });

  it('finishes its job when a service manager signals every process of the service to stop', async () => {
    const [file, go] = [fixture.file('pid'), fixture.file('go')];
    fixture.handler(
      'steady',
      `${TELL(file)} import { existsSync } from 'node:fs';
       export const handle = async (job, ctx) => { tell(); while (!existsSync(${JSON.stringify(go)})) { ctx.heartbeat(); await new Promise((r) => setTimeout(r, 5)) } }`,
    );
    const id = await fixture.enqueue('steady', { maxAttempts: 1 });
    const pid = await told('pid');
    for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP']) process.kill(pid, signal);
    fixture.touch('go');
    expect(await fixture.done(id)).toMatchObject({ starts: 1 });
  });

  it('that ignores SIGTERM is still killed', async () => {
    const file = fixture.file('pid');
    fixture.handler(
      'stubborn',
      `${TELL(file)} process.on('SIGTERM', () => {});
       export const handle = (job, ctx) => { tell(); ctx.signal.addEventListener('abort', () => {}); return new Promise(() => setInterval(() => ctx.heartbeat(), 10)) }`,
    );
    const id = await fixture.enqueue('stubborn', { timeoutMs: 400, maxAttempts: 1 });
    const pid = await told('pid');
    process.kill(pid, 'SIGTERM');
    expect(await fixture.dead(id)).toMatchObject({ error: { code: 'timeout' } });
    await gone(pid);
  });

  it.each([
    ['words', `'is the port open?\\n{"kind":\\n'`],
    ['bytes', `Buffer.from([0xff, 0x00, 0x0a, 0xfe, 0x0a])`],
    ['many bytes without a terminator', `'x'.repeat(65_536)`],
  ])('that writes %s into the pipe to its pool affects nothing else', async (_title, garbage) => {
    fixture.handler('scribbler', `import { writeSync } from 'node:fs'; export const handle = () => { writeSync(3, ${garbage}); return 1 }`);
    fixture.handler('good', `export const handle = () => 'fine'`);
    expect(await fixture.done(await fixture.enqueue('scribbler', { maxRequeues: 0 }))).toMatchObject({ starts: 1, result: '1' });
    await fixture.done(await fixture.enqueue('good'));
  });

  it('that closes the pipe to its pool is killed', async () => {
    fixture.handler(
      'mute',
      `import { closeSync } from 'node:fs'; export const handle = () => { closeSync(3); return new Promise(() => {}) }`,
    );
    expect(await fixture.dead(await fixture.enqueue('mute', { maxRequeues: 0 }))).toMatchObject({ error: { code: 'hung' } });
  });

  it('stops with the pool, whether it is idle or busy', async () => {
    fixture.handler('idle', `export const handle = () => process.pid`);
    const { result } = await fixture.done(await fixture.enqueue('idle'));
    expect(isAlive(Number(result))).toBe(true);
    await fixture.pool.finish();
    expect(isAlive(Number(result))).toBe(false);
  });
});

function isAlive(pid: number): boolean {
  try {
    // A killed process is still listed until its parent reaps it.
    return !readFileSync(`/proc/${pid}/stat`, 'utf8').includes(') Z ');
  } catch {
    return false;
  }
}

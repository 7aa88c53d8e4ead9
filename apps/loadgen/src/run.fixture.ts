import { PassThrough, Writable } from 'node:stream';
import { run } from './run.js';
import { realEnvironment, type Environment } from './environment.js';
import { FakeQueue, FakeServer } from './fake-orchd.fixture.js';

export interface Finished {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
  /** The parsed result line, or an empty object if there is none. */
  readonly result: Record<string, unknown>;
}

export interface RunSettings {
  readonly interrupt?: AbortSignal;
  readonly environment?: Environment;
}

export async function runLoadgen(argv: readonly string[], settings: RunSettings = {}): Promise<Finished> {
  const stdout = new Captured();
  const stderr = new Captured();
  const { interrupt = new AbortController().signal, environment = realEnvironment } = settings;
  const code = await run(argv, { stdout, stderr, interrupt, environment });
  const result = stdout.text.startsWith('{') ? (JSON.parse(stdout.text) as Record<string, unknown>) : {};
  return { code, stdout: stdout.text, stderr: stderr.text, result };
}

/** Returns an environment whose clock runs `factor` times as fast. Timers are not affected. */
export function fastEnvironment(factor: number): Environment {
  return { ...realEnvironment, now: () => performance.now() * factor };
}

/** Returns an environment in which the run times out when `expire` is called, and not after some time. */
export function manualTimeout(): { environment: Environment; expire: () => void } {
  const timeout = new AbortController();
  const startTimeout: Environment['startTimeout'] = (_ms, expire) => {
    timeout.signal.addEventListener('abort', expire);
    return () => timeout.signal.removeEventListener('abort', expire);
  };
  return { environment: { ...realEnvironment, startTimeout }, expire: () => timeout.abort() };
}

/** Submits `jobs` jobs, and times out once the run has polled /stats three times after the last acknowledgement. */
export function runUntilTimeout(server: FakeServer, jobs: number): Promise<Finished> {
  const { environment, expire } = manualTimeout();
  const { onStats } = server;
  let polls = 0;
  server.onStats = (call) => {
    if (server.answered.submits === jobs && ++polls === 3) expire();
    return onStats(call);
  };
  return runLoadgen(['--url', server.url, '--jobs', String(jobs)], { environment });
}

/** Runs `use` with `count` fake servers that share one queue, and stops them afterwards. */
export async function withServers(count: number, use: (queue: FakeQueue, ...servers: FakeServer[]) => Promise<void>): Promise<void> {
  const queue = new FakeQueue();
  const servers = await Promise.all(Array.from({ length: count }, () => new FakeServer(queue).start()));
  try {
    await use(queue, ...servers);
  } finally {
    await Promise.all(servers.map((server) => server.kill()));
  }
}

class Captured extends Writable {
  text = '';

  override _write(chunk: Buffer, _encoding: BufferEncoding, callback: () => void): void {
    this.text += chunk.toString();
    callback();
  }
}

/** Returns a terminal of 120 columns that records its output. */
export function fakeTerminal(): PassThrough & { isTTY: true; columns: number } {
  return Object.assign(new PassThrough(), { isTTY: true as const, columns: 120 });
}

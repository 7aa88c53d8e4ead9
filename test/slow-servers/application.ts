import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { Job } from 'orchd';
import { eventually, Ledger } from '../harness/index.js';

const PROGRAM = fileURLToPath(new URL('../harness/driven-worker.mjs', import.meta.url));
const OUTAGE_CODES = ['storage_unavailable', 'storage_busy', 'storage_slow', 'outcome_unknown'];

interface Result<T = unknown> {
  readonly value?: T;
  readonly code?: string;
  readonly message?: string;
}

/** Controls a process that uses orchd, and records the outcome of its enqueues. */
export class Application {
  readonly ledger: Ledger;
  /** The log output of the process and its failed calls. */
  history = '';
  readonly #child = spawn(process.execPath, [PROGRAM], { stdio: ['pipe', 'pipe', 'pipe', 'ipc'] });
  readonly #closed = once(this.#child, 'exit');
  readonly #results = new Map<number, Result>();
  #calls = 0;

  constructor(
    readonly queue: string,
    private readonly settings: object,
  ) {
    this.ledger = new Ledger(`job-${queue}`);
    this.#child.stdin!.on('error', () => undefined);
    this.#child.stderr!.on('data', (chunk: Buffer) => (this.history += chunk.toString()));
    this.#child.on('message', (result: Result & { number: number }) => this.#results.set(result.number, result));
  }

  /** Rejects if the call never finishes, if the process dies, or if an outage does not explain the error code. */
  async call<T>(name: string, ...args: unknown[]): Promise<Result<T>> {
    const number = ++this.#calls;
    this.#child.send({ number, name, args }, () => undefined);
    const result = await this.until(`${name} finishes`, () => this.#results.get(number));
    if (result.code) this.history += `${name} failed with ${result.code}: ${result.message}\n`;
    if (result.code && !OUTAGE_CODES.includes(result.code)) throw new Error(`${name} failed with the code ${result.code}`);
    return result as Result<T>;
  }

  /** Repeats a call until it succeeds. On a loaded machine, any call can miss its short deadline. */
  async insist<T>(name: string, ...args: unknown[]): Promise<T> {
    const { value } = await this.until(`${name} succeeds`, () => this.call<T>(name, ...args).then((result) => !result.code && result));
    return value as T;
  }

  /** Like `eventually`, but rejects as soon as the process dies. */
  readonly until: typeof eventually = (what, ask) =>
    eventually(what, () => {
      if (!this.#child.connected) throw new Error('the process has died');
      return ask();
    });

  open(options: object = { workers: 0 }): Promise<void> {
    return this.insist('open', { ...this.settings, ...options });
  }

  /** Resolves with the id of the first job, or with null if the call failed. */
  async enqueue(count = 1, options: Record<string, unknown> = {}): Promise<string | null> {
    const jobs = this.ledger.sent(Array.from({ length: count }, () => options));
    const ids = jobs.map(({ key }) => key);
    const requests = ids.map((id) => ({ ...options, id, type: 'work', queue: this.queue, maxAttempts: 100, maxRequeues: 100 }));
    const { code } = await (count === 1 ? this.call('enqueue', requests[0]) : this.call('enqueueMany', requests));
    if (!code) this.ledger.acked(jobs, ids);
    else if (code === 'outcome_unknown') this.ledger.unknown(jobs);
    else this.ledger.refused(jobs);
    return code ? null : ids[0]!;
  }

  /** Enqueues new jobs until one is accepted, and resolves with its id. */
  store(options?: Record<string, unknown>): Promise<string> {
    return this.until('a job is accepted', () => this.enqueue(1, options));
  }

  get(id: string): Promise<Job | null> {
    return this.insist('get', id);
  }

  /** Blocks the event loop of the process until `meanwhile` has resolved. */
  async block(meanwhile: () => Promise<unknown>): Promise<void> {
    const unblocked = this.call('block');
    await Promise.race([once(this.#child.stdout!, 'data'), unblocked]);
    await meanwhile();
    this.#child.stdin!.write('.');
    await unblocked;
  }

  /** Closes the queue, and resolves with the exit code once nothing keeps the process alive. */
  async close(): Promise<number | null> {
    await this.call('close');
    this.#child.disconnect();
    await eventually('the process exits', () => this.#child.exitCode !== null);
    return this.#child.exitCode;
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#closed;
  }
}

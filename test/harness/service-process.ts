import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { call, type Answer, type CallOptions } from './http-call.js';
import { eventually } from './eventually.js';

/** Tests run the published bundle, because that is what users install. */
const MAIN = 'dist/service/main.js';
const WORKSPACE = join(import.meta.dirname, '../..');
/** These variables would change what the service does. Extra certificates also slow down every start. */
const NOT_INHERITED = /^(ORCHD_|NODE_OPTIONS$|NODE_EXTRA_CA_CERTS$)/;
/** Each process would otherwise compile the bundle again. */
const NODE_COMPILE_CACHE = join(WORKSPACE, 'node_modules/.cache/compiled');
/** How long to wait after a broken connection to find out whether the process has exited. */
const EXIT_WAIT_MS = 1000;

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export type LogLine = Readonly<Record<string, unknown>> & { readonly msg: string };

export interface Launch {
  readonly flags: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
  readonly nodeFlags?: readonly string[];
  readonly cwd?: string;
  /** Runs the service as this user, which requires root. */
  readonly uid?: number;
  /** A command that executes the service, such as `prlimit --nofile=64`. */
  readonly wrapper?: readonly string[];
  /** Defaults to this workspace's service. */
  readonly command?: readonly string[];
}

/** Copies Node and the package to a directory that every user can read, because both may be installed under /root. */
function readableCopy(uid: number): string {
  const folder = mkdtempSync(join(tmpdir(), 'orchd-copy-'));
  chmodSync(folder, 0o755);
  for (const part of ['dist', 'docs/openapi.json', 'package.json']) cpSync(join(WORKSPACE, part), join(folder, part), { recursive: true });
  // A Node that is linked against libraries next to it cannot run as a copy.
  const isUsable = spawnSync(process.execPath, ['--version'], { uid }).status === 0;
  (isUsable ? symlinkSync : cpSync)(process.execPath, join(folder, 'node'));
  return folder;
}

/** Runs the service as a child process. Its methods wait for events or HTTP responses, never for a fixed time. */
export class ServiceProcess {
  readonly #child: ChildProcess;
  readonly #log: LogLine[] = [];
  readonly #listeners = new Set<() => void>();
  #stdout = '';
  #stderr = '';
  #port = 0;
  /** Resolves when the process has exited and all its output has been read. */
  readonly exited: Promise<Exit>;

  constructor({ flags, env = {}, nodeFlags = [], cwd, uid, wrapper = [], command: given }: Launch) {
    const copy = uid === undefined ? null : readableCopy(uid);
    const command = given ?? [copy ? join(copy, 'node') : process.execPath, ...nodeFlags, join(copy ?? WORKSPACE, MAIN)];
    const inherited = Object.fromEntries(Object.entries(process.env).filter(([name]) => !NOT_INHERITED.test(name)));
    const [file, ...args] = [...wrapper, ...command, ...flags] as [string, ...string[]];
    this.#child = spawn(file, args, {
      env: { NODE_COMPILE_CACHE, ...inherited, ...env },
      cwd: cwd ?? copy ?? undefined,
      uid,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    createInterface({ input: this.#child.stdout! }).on('line', (line) => this.#read(line));
    this.#child.stderr!.setEncoding('utf8').on('data', (text: string) => (this.#stderr += text));
    this.exited = once(this.#child, 'close').then(([code, signal]: (number | string | null)[]) => {
      const exit = { code: code as number | null, signal: signal as NodeJS.Signals | null };
      if (copy) rmSync(copy, { recursive: true });
      this.#exit = exit;
      this.#notify();
      return exit;
    });
  }

  #exit: Exit | null = null;
  /** Whether a test has sent it a signal. */
  #signalled = false;

  get pid(): number {
    return this.#child.pid!;
  }

  get port(): number {
    return this.#port;
  }

  get url(): string {
    return `http://127.0.0.1:${this.#port}`;
  }

  get stdout(): string {
    return this.#stdout;
  }

  get stderr(): string {
    return this.#stderr;
  }

  /** Lines logged so far. */
  get log(): readonly LogLine[] {
    return this.#log;
  }

  /** The peak resident memory. This works only on Linux. */
  get peakMib(): number {
    return Number(/VmHWM:\s+(\d+) kB/.exec(readFileSync(`/proc/${this.pid}/status`, 'utf8'))?.[1]) / 1024;
  }

  /** Resolves with the first matching log line, whether past or future. Rejects if the process exits without logging one. */
  async logged(fits: (line: LogLine) => boolean): Promise<LogLine> {
    for (;;) {
      const line = this.#log.find(fits);
      if (line) return line;
      if (this.#exit) throw new Error(`exited (${JSON.stringify(this.#exit)}) without the awaited line:\n${this.#stdout}${this.#stderr}`);
      await new Promise<void>((resolve) => this.#listeners.add(resolve));
    }
  }

  /** Resolves when the service is listening. The storage may still be replaying. */
  async listening(): Promise<this> {
    await this.logged(({ msg }) => msg === 'listening');
    return this;
  }

  /** Resolves when `/readyz` returns 200. */
  async ready(): Promise<this> {
    await this.listening();
    await eventually(`readiness of ${this.url}`, async () => {
      if (this.#exit) throw new Error(`exited before it was ready:\n${this.#stdout}${this.#stderr}`);
      return (await this.call('GET', '/readyz')).status === 200;
    });
    return this;
  }

  /** Rejects if the connection breaks. If the service exited unexpectedly, the error includes its output. */
  async call<T = unknown>(method: string, path: string, options?: CallOptions): Promise<Answer<T>> {
    try {
      return await call<T>(this.#port, method, path, options);
    } catch (error) {
      if (this.#signalled) throw error;
      const exit = await Promise.race([this.exited, setTimeout(EXIT_WAIT_MS, null)]);
      if (exit === null) throw error;
      throw new Error(`exited (${JSON.stringify(exit)}) during ${method} ${path}:\n${this.#stdout}${this.#stderr}`, { cause: error });
    }
  }

  /** POSTs the body as JSON. */
  post<T = unknown>(path: string, json?: unknown, headers?: CallOptions['headers']): Promise<Answer<T>> {
    return this.call<T>('POST', path, { json, headers });
  }

  signal(signal: NodeJS.Signals): void {
    this.#signalled = true;
    this.#child.kill(signal);
  }

  /** Sends SIGSTOP, which SIGCONT undoes. On Linux it resolves only when the process has stopped. */
  async freeze(): Promise<void> {
    this.signal('SIGSTOP');
    if (process.platform !== 'linux') return;
    await eventually('the process to stop', () => /^State:\s+T/m.test(readFileSync(`/proc/${this.pid}/status`, 'utf8')));
  }

  /** Sends SIGTERM, and resolves with the exit status. */
  stop(): Promise<Exit> {
    this.signal('SIGTERM');
    return this.exited;
  }

  /** Sends SIGKILL, so nothing is flushed or closed. */
  kill(): Promise<Exit> {
    this.signal('SIGKILL');
    return this.exited;
  }

  #read(line: string): void {
    this.#stdout += `${line}\n`;
    if (!line.startsWith('{')) return;
    const parsed = JSON.parse(line) as LogLine;
    if (parsed.msg === 'listening') this.#port = parsed.port as number;
    this.#log.push(parsed);
    this.#notify();
  }

  #notify(): void {
    for (const resolve of this.#listeners) resolve();
    this.#listeners.clear();
  }
}

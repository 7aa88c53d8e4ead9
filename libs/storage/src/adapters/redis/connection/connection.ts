import type { Redis } from 'ioredis';
import { setDeadline } from '../../../runtime/deadline.js';
import { OrchdError } from '../../../contract/index.js';
import { inCleanContext } from '../../../runtime/clean-context.js';
import { clearTimeout, realClock, setTimeout } from '../../../runtime/real-time.js';
import type { ExpiringCredentials } from '../../../login/login-source.js';
import type { Script, ScriptMode } from '../lua/script.js';
import type { Connected } from './connector.js';
import { unrefSentinels } from './ioredis-client.js';
import { replyCode, requiresReconnect, translate } from './reply-errors.js';
import type { ServerFacts } from './server-facts.js';

/** A connection counts as busy after this many commands that were each sent shortly after the previous one. */
const BUSY = { commands: 16, gapMs: 20 };
/**
 * Only the last part of a timeout uses `setDeadline`: half of it, and at most this much. Until then, all commands share one plain timer,
 * which costs less and does not wake an idle process during a blocking read.
 */
const MAX_GRACE_MS = 1000;

/**
 * A single connection to Redis, which never reconnects. All its errors are converted with `translate`. It keeps the process alive only while
 * it is awaiting a reply or closing.
 */
export class Connection {
  /** Resolves when either side has closed the connection. */
  readonly ended: Promise<void>;
  readonly facts: ServerFacts;
  /** The login with which the connection was opened, if it came from a `LoginSource`. */
  readonly credentials: ExpiringCredentials | undefined;
  readonly #defaultUser: Connected['defaultUser'];
  readonly #redis: Redis;
  /** The number of keys that every script declares, followed by those keys. */
  readonly #keys: readonly string[];
  readonly #timeoutMs: number;
  readonly #graceMs: number;
  /** For each command that awaits a reply, the function that fails it and the start of its grace period, in ascending order. */
  readonly #pending = new Map<(error: unknown) => void, number>();
  #timer: NodeJS.Timeout | undefined;
  /** It is set during the grace period of the oldest command. */
  #cancelGrace: (() => void) | undefined;
  readonly #sentSources = new Set<Script>();
  /** The writes that wait while an earlier one is repeated with its source. It is null at other times. */
  #heldWrites: (() => void)[] | null = null;
  #lastSentAtMs = 0;
  #commandsInBurst = 0;
  #dropped = false;

  /** @param key a key of the namespace. Every script declares it, and its slot determines which node runs the script. */
  constructor({ redis, facts, timeoutMs, credentials, defaultUser }: Connected, key: string) {
    this.#redis = redis;
    this.facts = facts;
    this.credentials = credentials;
    this.#defaultUser = defaultUser;
    this.#timeoutMs = timeoutMs;
    this.#graceMs = Math.min(timeoutMs / 2, MAX_GRACE_MS);
    // The second key never exists. While the slot migrates, Redis therefore rejects a script with TRYAGAIN before it starts. Otherwise the
    // script would fail partway, at the first job that has already moved.
    this.#keys = facts.cluster ? ['2', key, `${key}:absent`] : ['1', key];
    this.ended = redis.status === 'end' ? Promise.resolve() : new Promise((resolve) => redis.once('end', () => resolve()));
    void this.ended.then(() => this.#stopTimer());
    // Otherwise ioredis would keep listening to the Sentinels after the connection was lost.
    if (redis.options.sentinels) void this.ended.then(() => this.drop());
    redis.stream.unref();
    unrefSentinels(redis);
  }

  get isUsable(): boolean {
    return !this.#dropped && this.#redis.status === 'ready';
  }

  /**
   * Runs a script by its hash, and sends the source if the server does not have it (after a restart or SCRIPT FLUSH). Later enqueues could
   * overtake such a repeat. Therefore a `write` script is first sent with its source, and new writes wait while one is repeated.
   */
  run(script: Script, args: readonly string[]): Promise<unknown> {
    const sendSource = (): Promise<unknown> => this.#send('eval', [script.source].concat(this.#keys, args), script.mode);
    const isWrite = script.mode === 'write';
    const held = this.#heldWrites;
    if (isWrite && held !== null) return new Promise((resolve) => held.push(() => resolve(this.run(script, args))));
    if (isWrite && !this.#sentSources.has(script)) {
      this.#sentSources.add(script);
      return sendSource();
    }
    const repeat = isWrite ? () => this.#holdWritesUntil(sendSource()) : sendSource;
    return this.#send('evalsha', [script.sha].concat(this.#keys, args), script.mode, repeat);
  }

  /** Runs a command that changes no stored data. */
  call(command: string, ...args: string[]): Promise<unknown> {
    return this.#send(command, args, 'read');
  }

  /** Replaces the login. If Redis rejects the new one, the connection stays open with the previous one. */
  async logIn({ user, password }: ExpiringCredentials): Promise<void> {
    const name = user ?? this.#defaultUser;
    await this.call('auth', ...(name ? [name, password] : [password]));
  }

  /** Adds a listener for the messages of the channels that this connection subscribes to. */
  onMessage(listener: (channel: string, message: string) => void): void {
    this.#redis.on('message', listener);
  }

  /** Closes the connection immediately. Commands that are awaiting a reply are rejected. */
  drop(): void {
    if (this.#dropped) return;
    this.#dropped = true;
    this.#redis.stream.ref();
    this.#redis.disconnect();
  }

  #holdWritesUntil(reply: Promise<unknown>): Promise<unknown> {
    if (this.#heldWrites !== null) return reply;
    const held: (() => void)[] = (this.#heldWrites = []);
    return reply.finally(() => {
      this.#heldWrites = null;
      this.#sentSources.clear();
      for (const send of held) send();
    });
  }

  #send(name: string, args: string[], mode: ScriptMode, onMissingScript?: () => Promise<unknown>): Promise<unknown> {
    // Commands are not queued for a later connection, because a rejected command must never run afterwards.
    if (!this.isUsable) return Promise.reject(new OrchdError('storage_unavailable', 'the connection to Redis is lost'));
    return new Promise((resolve, reject) => {
      const succeed = (reply: unknown): void => {
        this.#untrack(fail);
        resolve(reply);
      };
      const fail = (error: unknown): void => {
        // A reply can still arrive after the command has timed out.
        if (!this.#pending.has(fail)) return;
        if (name !== 'auth' && requiresReconnect(error)) this.drop();
        if (onMissingScript !== undefined && replyCode(error) === 'NOSCRIPT') return succeed(onMissingScript());
        this.#untrack(fail);
        reject(translate(error, mode));
      };
      this.#redis.call(name, args).then(succeed, fail);
      this.#track(fail);
    });
  }

  #track(fail: (error: unknown) => void): void {
    const nowMs = realClock.monoMs();
    if (this.#pending.set(fail, nowMs + this.#timeoutMs - this.#graceMs).size === 1) this.#redis.stream.ref();
    this.#commandsInBurst = nowMs - this.#lastSentAtMs < BUSY.gapMs ? this.#commandsInBurst + 1 : 1;
    this.#lastSentAtMs = nowMs;
    if (this.#timer === undefined && this.#cancelGrace === undefined) this.#watchOldest();
  }

  #untrack(fail: (error: unknown) => void): void {
    if (!this.#pending.delete(fail)) return;
    if (this.#cancelGrace !== undefined) this.#watchOldest();
    if (this.#pending.size > 0) return;
    if (!this.#dropped) this.#redis.stream.unref();
    // A busy connection keeps its timer for the next command. On any other connection, the timer would only wake an idle process.
    if (this.#commandsInBurst < BUSY.commands) this.#stopTimer();
  }

  readonly #watchOldest = (): void => {
    this.#stopTimer();
    const [graceFromMs] = this.#pending.values();
    if (graceFromMs === undefined) return;
    const leftMs = Math.ceil(graceFromMs - realClock.monoMs());
    if (leftMs > 0) this.#timer = inCleanContext(() => setTimeout(this.#watchOldest, leftMs).unref());
    else this.#cancelGrace = setDeadline(this.#graceMs, () => this.#timeOut());
  };

  /** Fails all commands. If a later claim succeeded, the jobs of the one that timed out would count as received. */
  #timeOut(): void {
    this.#stopTimer();
    this.drop();
    for (const fail of this.#pending.keys()) fail(new Error('Command timed out'));
  }

  #stopTimer(): void {
    this.#cancelGrace?.();
    this.#cancelGrace = undefined;
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }
}

import { Redis, type RedisOptions } from 'ioredis';
import { isIP } from 'node:net';
import { OrchdError } from '../../../contract/index.js';
import type { Address, RedisTarget } from './redis-url.js';
import { replyCode, translate } from './reply-errors.js';
import { assertVersion, parseInfo, UnfitServerError, type ServerFacts } from './server-facts.js';

export interface ConnectorOptions {
  readonly target: RedisTarget;
  /** A key of the namespace: in a Cluster, its slot decides which node is right. */
  readonly key: string;
  /** As CLIENT LIST shows it. */
  readonly name: string;
  /** How long a server may take to answer. */
  readonly timeoutMs: number;
  /** For what a URL cannot say (TLS certificates, a family of addresses). */
  readonly ioredis?: RedisOptions | (() => RedisOptions);
}

export interface Connected {
  readonly redis: Redis;
  readonly facts: ServerFacts;
}

/** A Cluster names another node for a slot that moves at most a few times. */
const MAX_HOPS = 5;
/** A Sentinel, or a node of a Cluster, that has not answered by then is left, and the next one is asked. */
const NEXT_MS = 1000;
/** A connection that does not answer its end is cut. */
const DISCONNECT_MS = 100;

/**
 * Makes connections to the master that has the namespace: the server itself, the one that Sentinels name, or the owner of the slot in a
 * Cluster, found by asking and following MOVED. Remembers the nodes of a Cluster, so that one can be asked after another died; those that did
 * not answer, nodes and Sentinels alike, are asked last.
 */
export class Connector {
  readonly #options: ConnectorOptions;
  #nodes: Address[];
  #sentinelsShareThePassword = false;

  constructor(options: ConnectorOptions) {
    this.#options = options;
    this.#nodes = [...options.target.seeds];
  }

  /** Rejects `storage_unavailable`, also when it is aborted; an UnfitServerError where trying again is no use. */
  async connect(signal: AbortSignal): Promise<Connected> {
    if (this.#options.target.sentinelName !== null) return this.#openBehindSentinels(signal);
    let failure: unknown;
    for (const node of [...this.#nodes]) {
      try {
        return await this.#follow(node, signal);
      } catch (error) {
        if (error instanceof UnfitServerError || signal.aborted) throw error;
        failure = error;
        this.#putLast(node);
      }
    }
    throw failure;
  }

  /** Sentinels that want a password and were given none get that of their master, as many set-ups have one for both. */
  async #openBehindSentinels(signal: AbortSignal): Promise<Connected> {
    try {
      return await this.#open(null, signal);
    } catch (error) {
      if (this.#sentinelsShareThePassword || this.#options.target.password === null || !String(error).includes('NOAUTH')) throw error;
      this.#sentinelsShareThePassword = true;
      return this.#open(null, signal);
    }
  }

  async #follow(first: Address, signal: AbortSignal): Promise<Connected> {
    let node = first;
    for (let hops = 0; hops <= MAX_HOPS; hops++) {
      const connected = await this.#open(node, signal);
      if (!connected.facts.cluster) return connected;
      const owner = await this.#slotOwner(connected.redis, node);
      if (owner === null) {
        await this.#learnNodes(connected.redis, node);
        return connected;
      }
      connected.redis.disconnect();
      node = owner;
    }
    throw new OrchdError('storage_unavailable', 'the nodes of the Redis Cluster do not agree which of them has the slot of the namespace');
  }

  async #open(node: Address | null, signal: AbortSignal): Promise<Connected> {
    if (signal.aborted) throw new OrchdError('storage_unavailable', 'the connection to Redis is not wanted any more');
    const redis = new Redis(this.#redisOptions(node));
    let cause: unknown;
    redis.on('error', (error: unknown) => (cause = error));
    redis.on('sentinelError', () => this.#putLast(this.#nodes[0]!));
    const abort = (): void => redis.disconnect();
    signal.addEventListener('abort', abort, { once: true });
    const patienceMs = this.#patienceMs(node);
    const silence = setTimeout(() => {
      cause = new Error(`no answer within ${patienceMs} ms`);
      redis.disconnect();
    }, patienceMs);
    try {
      await redis.connect();
      const facts = parseInfo(await redis.info());
      assertVersion(facts);
      // ioredis goes on where the server refused the user or the number of the database: without a user, or in database 0.
      if (replyCode(cause) !== '') throw cause;
      if (facts.loading) throw new Error('LOADING Redis is loading its data');
      return { redis, facts };
    } catch (error) {
      redis.disconnect();
      if (error instanceof OrchdError) throw error;
      const { db } = this.#options.target;
      const where = `${node === null ? 'behind the Sentinels' : `at ${node.host}:${node.port}`}${db === 0 ? '' : `, database ${db}`}`;
      const why = cause instanceof Error ? cause.message || cause.name : error instanceof Error ? error.message : String(error);
      const last = why.replace(/^All sentinels are unreachable.* Last error: /, '');
      // ioredis keeps to itself why a connection to a Sentinel has ended.
      const hint =
        node === null && last.includes('Connection is closed') ? ' If they use TLS, check its settings: CA, certificate, name' : '';
      throw new OrchdError('storage_unavailable', `no Redis ${where}: ${last}${hint}`, { cause: cause ?? error });
    } finally {
      clearTimeout(silence);
      signal.removeEventListener('abort', abort);
    }
  }

  /** For a node of a Cluster that may not answer, when there are others to ask; the Sentinels are asked within the time for their master. */
  #patienceMs(node: Address | null): number {
    const { timeoutMs } = this.#options;
    if (node === null) return timeoutMs + this.#nodes.length * NEXT_MS;
    return this.#nodes.length > 1 ? Math.min(NEXT_MS, timeoutMs) : timeoutMs;
  }

  #redisOptions(node: Address | null): RedisOptions {
    const { target, name, timeoutMs } = this.#options;
    const { username, password, db, tls } = target;
    const ioredis = typeof this.#options.ioredis === 'function' ? this.#options.ioredis() : this.#options.ioredis;
    const sentinel = {
      sentinels: [...this.#nodes],
      name: target.sentinelName!,
      sentinelRetryStrategy: () => null,
      sentinelCommandTimeout: NEXT_MS,
      // Sentinel tells of a new master seconds before the old one knows, and what that one still takes is lost.
      failoverDetector: true,
      enableTLSForSentinelMode: tls,
      ...(this.#sentinelsShareThePassword && { sentinelPassword: password! }),
    };
    return {
      ...ioredis,
      // The name a proxy needs to know which server is meant; Node sends it by itself only over HTTPS.
      ...((tls || ioredis?.tls) && { tls: { ...(node !== null && !isIP(node.host) && { servername: node.host }), ...ioredis?.tls } }),
      ...(node === null ? sentinel : { host: node.host, port: node.port }),
      ...(username !== null && { username }),
      ...(password !== null && { password }),
      db,
      connectionName: name,
      protocol: 2,
      lazyConnect: true,
      // Nothing is sent later or twice behind the caller's back, and a lost connection stays lost: its user makes a new one.
      enableOfflineQueue: false,
      autoResendUnfulfilledCommands: false,
      retryStrategy: null,
      maxRetriesPerRequest: 0,
      enableReadyCheck: false,
      disableClientInfo: true,
      commandTimeout: timeoutMs,
      connectTimeout: timeoutMs,
      disconnectTimeout: DISCONNECT_MS,
    };
  }

  /** Null where this node has the slot itself. */
  async #slotOwner(redis: Redis, asked: Address): Promise<Address | null> {
    try {
      await redis.exists(this.#options.key);
      return null;
    } catch (error) {
      if (replyCode(error) === 'MOVED') return movedTo(error as Error, asked);
      redis.disconnect();
      throw translate(error, 'read');
    }
  }

  async #learnNodes(redis: Redis, owner: Address): Promise<void> {
    const ranges = (await redis.call('cluster', 'slots').catch(() => [])) as [number, number, ...[string, number][]][];
    const others = ranges.flatMap(([, , ...nodes]) => nodes.map(([host, port]) => ({ host: host || owner.host, port })));
    const known = new Map([owner, ...this.#options.target.seeds, ...others].map((node) => [`${node.host}:${node.port}`, node]));
    this.#nodes = [...known.values()];
  }

  #putLast(node: Address): void {
    this.#nodes = [...this.#nodes.filter((other) => other !== node), node];
  }
}

/** "MOVED 3999 127.0.0.1:6381"; a node that does not know its own name leaves it out. */
function movedTo(error: Error, asked: Address): Address {
  const [, , where = ''] = error.message.split(' ');
  const colon = where.lastIndexOf(':');
  return { host: where.slice(0, colon) || asked.host, port: Number(where.slice(colon + 1)) };
}

import { Redis, type RedisOptions } from 'ioredis';
import { setDeadline } from '../../../runtime/deadline.js';

/** How long to wait for a Sentinel or a Cluster node before trying the next one. */
export const NODE_TIMEOUT_MS = 1000;

/** The timers of ioredis count the time during which the event loop was blocked, so `setDeadline` replaces them. */
const NO_TIMERS = { commandTimeout: undefined, connectTimeout: 0 };

/** The commands whose arguments include job data or a password. */
const PRIVATE_COMMANDS = new Set(['eval', 'evalsha', 'publish', 'auth', 'hello']);

/** The private members with which ioredis connects to the Sentinels. They are optional, because another version may lack them. */
interface SentinelInternals {
  readonly connector?: {
    connectToSentinel?: (address: unknown, options?: RedisOptions) => Redis;
    readonly failoverDetector?: { readonly sentinels?: readonly { readonly client: Redis }[] } | null;
  };
}

/** Creates an unconnected client. The caller must set deadlines for connecting and for commands, except for those of the Sentinels. */
export function createClient(options: RedisOptions, connectTimeoutMs: number): Redis {
  const redis = new Redis({ ...options, ...NO_TIMERS, lazyConnect: true });
  ignoreRepeatedErrors(redis);
  hideArguments(redis);
  const { connector } = redis as unknown as SentinelInternals;
  if (connector?.connectToSentinel) {
    const connect = connector.connectToSentinel.bind(connector);
    connector.connectToSentinel = (address, own) => watchSentinel(connect(address, { ...own, ...NO_TIMERS }), connectTimeoutMs);
  }
  return redis;
}

export function replyWithin<T>(ms: number, reply: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const cancel = setDeadline(ms, () => reject(new Error(`no reply within ${ms} ms`)));
    reply.finally(cancel).then(resolve, reject);
  });
}

/** Tracers record a command's arguments, so a private command is serialized first and then passed on without them. */
function hideArguments(redis: Redis): void {
  redis.sendCommand = (command, stream) => {
    if (PRIVATE_COMMANDS.has(command.name)) {
      const serialized = command.toWritable(redis.stream);
      command.toWritable = () => serialized;
      command.args = [];
    }
    // The method is looked up for each command, because a tracer may patch it after the client was created.
    return (Object.getPrototypeOf(redis) as Redis).sendCommand.call(redis, command, stream);
  };
}

/** ioredis handles only the first error of a socket. A TLS socket that is closed during a failing handshake emits a second one. */
function ignoreRepeatedErrors(redis: Redis): void {
  const disconnect = redis.disconnect.bind(redis);
  redis.disconnect = (reconnect) => {
    (redis as Partial<Redis>).stream?.on('error', () => undefined);
    disconnect(reconnect);
  };
}

/** Sets the deadlines of a connection to a Sentinel. A failed query reports the socket's error, which ioredis would discard. */
function watchSentinel(client: Redis, connectTimeoutMs: number): Redis {
  ignoreRepeatedErrors(client);
  hideArguments(client);
  let cancel = (): void => undefined;
  client.on('connecting', () => (cancel = setDeadline(connectTimeoutMs, () => client.disconnect(true))));
  for (const event of ['connect', 'close', 'end']) client.on(event, () => cancel());
  let cause: unknown;
  client.on('error', (error: unknown) => (cause = error));
  const sentinel = (...args: string[]): Promise<unknown> =>
    replyWithin(NODE_TIMEOUT_MS, client.call('sentinel', args)).catch((error: unknown) => {
      throw cause ?? error;
    });
  return Object.assign(client, { sentinel });
}

/**
 * Stops the connections on which ioredis listens for a failover from keeping the process alive. ioredis has no option for that. It creates
 * them as soon as the master is connected.
 */
export function unrefSentinels(redis: Redis): void {
  for (const { client } of (redis as unknown as SentinelInternals).connector?.failoverDetector?.sentinels ?? []) {
    const unref = (): void => {
      const { stream, reconnectTimeout } = client as unknown as { stream?: Redis['stream']; reconnectTimeout?: NodeJS.Timeout | null };
      stream?.unref();
      reconnectTimeout?.unref();
    };
    client.on('connect', unref).on('reconnecting', unref);
    unref();
  }
}

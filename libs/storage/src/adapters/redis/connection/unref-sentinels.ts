import type { Redis } from 'ioredis';

/** The private fields in which ioredis keeps its connections to the Sentinels. They are optional, because another version may lack them. */
interface SentinelInternals {
  readonly connector?: { readonly failoverDetector?: { readonly sentinels?: readonly { readonly client: Redis }[] } | null };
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

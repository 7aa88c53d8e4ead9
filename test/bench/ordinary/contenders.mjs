import { randomBytes } from 'node:crypto';
import { BASELINE } from '../lib/checkouts.mjs';
import { LOADS } from './loads.mjs';

const rival = (library, server, loads, name = library) => ({ name, library, server, loads });
const SMALL = Object.keys(LOADS).filter((load) => LOADS[load].isSmall);

/** The server on which orchd runs, and the rivals whose enqueues are as durable. A rival takes part only in the loads that it supports. */
export const STORAGES = {
  wal: {
    title: 'WAL',
    server: 'directory',
    rivals: [
      rival('BullMQ', 'syncedRedis', [...SMALL.filter((load) => load !== 'result-apart'), 'heavy'], 'BullMQ on Redis'),
      rival('DBOS', 'postgres', ['steps'], 'DBOS on PostgreSQL'),
    ],
  },
  redis: {
    title: 'Redis',
    server: 'redis',
    rivals: [rival('BullMQ', 'redis', [...SMALL, 'heavy'])],
  },
  postgres: {
    title: 'PostgreSQL',
    server: 'postgres',
    rivals: [
      rival('BullMQ', 'postgres', [...SMALL, 'heavy', 'large-payload']),
      rival('graphile-worker', 'postgres', ['enqueue', 'one-worker', 'four-workers', 'prefetch', 'heavy', 'large-payload']),
      rival('graphile-worker, batched', 'postgres', ['prefetch', 'heavy', 'transactions']),
      rival('DBOS', 'postgres', ['steps']),
    ],
  },
};

/** Returns everyone who takes turns in a load, or nobody if the load has no rival on this storage. */
export function contendersOf(storage, load) {
  const { server, rivals } = STORAGES[storage];
  const orchd = (name, options) => ({ name, library: 'orchd', server, options });
  if (LOADS[load].comparesEncryption) return [orchd('orchd'), orchd('encrypted', { encryptionKeys: [randomBytes(32).toString('base64')] })];
  const others = rivals.filter(({ loads }) => loads.includes(load));
  if (others.length === 0) return [];
  return [
    orchd('orchd'),
    ...(LOADS[load].isSmall ? [orchd('mixed', { isMixed: true })] : []),
    ...(load === 'count' ? [{ ...orchd('uncounted'), ownLoad: 'enqueue' }] : []),
    ...(load === 'prefetch' ? [orchd('prefetching', { pool: { prefetch: 128 } })] : []),
    ...(BASELINE ? [orchd('baseline', { checkout: BASELINE })] : []),
    ...others,
  ];
}

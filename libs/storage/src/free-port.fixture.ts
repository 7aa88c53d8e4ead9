import { randomInt } from 'node:crypto';
import { createServer } from 'node:net';

// The system assigns ports from 32768 upwards. All blocks are below that, even with the 10,000 that Redis Cluster adds for its bus.
const FIRST_PORT = 11_000;
const BLOCKS = 20;
const BLOCK_SIZE = 500;

/** Each Jest worker has its own block. The parent's id usually separates concurrent runs too. */
const block = (process.ppid + Number(process.env.JEST_WORKER_ID ?? 0)) % BLOCKS;
let offset = randomInt(BLOCK_SIZE);

/**
 * Returns a port for a server that starts or restarts later. A port from `listen(0)` would not be safe, because the system can assign it
 * to another test's server in the meantime.
 */
export async function freePort(): Promise<number> {
  const first = FIRST_PORT + block * BLOCK_SIZE;
  for (let tries = 0; tries < BLOCK_SIZE; tries++) {
    const port = first + (offset++ % BLOCK_SIZE);
    if (await isFree(port)) return port;
  }
  throw new Error(`no port from ${first} to ${first + BLOCK_SIZE - 1} is free`);
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = createServer().once('error', () => resolve(false));
    probe.listen(port, '127.0.0.1', () => probe.close(() => resolve(true)));
  });
}

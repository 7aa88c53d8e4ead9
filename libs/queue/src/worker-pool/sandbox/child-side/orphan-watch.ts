import { workerData } from 'node:worker_threads';
import { isOrphan, killTree } from './process-tree.js';

/** Kills the process tree when the parent has exited. This runs in its own thread, because a handler may block the event loop. */
const POLL_MS = 500;
const parent = workerData as number;

setInterval(() => {
  if (isOrphan(parent)) killTree(process.pid);
}, POLL_MS);

import { workerData } from 'node:worker_threads';

/** Kills the process group when the parent has exited. This runs in its own thread, because a handler may block the event loop. */
const POLL_MS = 500;
const parent = workerData as number;

setInterval(() => {
  if (process.ppid !== parent) process.kill(-process.pid, 'SIGKILL');
}, POLL_MS);

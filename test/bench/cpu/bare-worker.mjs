import { parentPort } from 'node:worker_threads';

// An echo thread, which shows the minimum cost of a message to a thread and back.
parentPort.on('message', () => parentPort.postMessage({ kind: 'returned', result: '1', notes: null }));

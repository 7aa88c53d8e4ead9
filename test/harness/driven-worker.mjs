// An application that makes the calls that its parent process sends. It has no handler for uncaught errors, so any such error terminates it.
import { readSync, writeSync } from 'node:fs';
import { createQueue } from 'orchd';

let queue;

const commands = {
  async open({ redisOptions, ...options }) {
    if (redisOptions) options.adapter = (await import('orchd/storage/redis')).redisStreams(redisOptions);
    queue = await createQueue({ ...options, handlers: { work: (_job, ctx) => ctx.step('only', () => 1) } });
  },
  claim: (request) => queue.internals.storage.claim(request),
  isReady: async () => (await queue.internals.storage.checkHealth()).writable,
  async block() {
    // After this phase of the event loop, expired timers run before the sockets are read.
    await new Promise(setImmediate);
    writeSync(1, 'blocked');
    readSync(0, Buffer.alloc(1));
  },
};

process.on('message', async ({ number, name, args }) => {
  try {
    process.send({ number, value: await (name in commands ? commands : queue)[name](...args) });
  } catch (error) {
    process.send({ number, code: error.code ?? 'none', message: error.message });
  }
});

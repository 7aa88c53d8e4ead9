// A script as users write one. Its arguments are its role and the options of `createQueue` as JSON.
import { mock } from 'node:test';
import { createQueue } from 'orchd';

const [role, json] = process.argv.slice(2);
const options = JSON.parse(json);

if (role === 'producer') {
  const queue = await createQueue(options);
  const { id } = await queue.enqueue({ type: 'app.later', delayMs: 3_600_000 });
  await queue.waitFor(id, { timeoutMs: 10 });
  await queue.cancel(id);
  console.log((await queue.get(id)).state);
} else {
  mock.timers.enable({ apis: ['setTimeout', 'setInterval', 'setImmediate', 'Date'], now: Date.now() });
  const queue = await createQueue({ ...options, handlers: { 'app.double': (job) => job.payload * 2 } });
  const results = [];
  for (const payload of [1, 2, 3]) results.push(await queue.result((await queue.enqueue({ type: 'app.double', payload })).id));
  await queue.close();
  console.log(results.join());
}

// One turn of wide.bench.mjs. It prints the rate of each load. Without loads, it only enqueues one job.
import { LIBRARIES } from './wide/libraries.mjs';
import { LOADS } from './wide/loads.mjs';

const CALLERS = 32;
const { library, loads, share, ...options } = JSON.parse(process.argv[2]);

let onReturn;
const queue = await LIBRARIES[library]({ ...options, onReturn: () => onReturn() });

async function rateOf(load) {
  const { count: fullCount, queueName = 'default' } = LOADS[load];
  const count = Math.ceil(fullCount * share);
  await queue.pause(queueName);
  let unsent = count;
  await Promise.all(
    Array.from({ length: CALLERS }, async () => {
      while (unsent-- > 0) await queue.add[load]();
    }),
  );
  const finished = Promise.withResolvers();
  let unfinished = count;
  onReturn = () => --unfinished === 0 && finished.resolve();
  const start = performance.now();
  await queue.resume(queueName);
  await finished.promise;
  return (1000 * count) / (performance.now() - start);
}

const rates = {};
if (loads) await rateOf('plain');
else await queue.add.plain();
for (const load of loads?.filter((name) => queue.add[name]) ?? []) {
  if (load === 'process') await rateOf(load);
  rates[load] = await rateOf(load);
}
await queue.close();
console.log(JSON.stringify(rates));

// An application whose node:cluster workers share a data directory. The primary kills the owner several times, and prints what happened.
import cluster from 'node:cluster';
import { once } from 'node:events';
import { appendFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';

const [folder, kills] = process.argv.slice(2);
const dataDir = join(folder, 'data');
const ledger = join(folder, 'ledger');
const note = (...fields) => appendFileSync(ledger, `${fields.join(' ')}\n`);
const notes = (kind) =>
  readFileSync(ledger, 'utf8')
    .split('\n')
    .map((line) => line.split(' '))
    .filter(([first]) => first === kind);

async function until(condition) {
  while (!(await condition())) await setTimeout(20);
}

async function fork() {
  const worker = cluster.fork();
  await once(worker, 'message');
  return worker;
}

async function finish(worker) {
  worker.send('finish');
  const [code] = await once(worker, 'exit');
  if (code !== 0) throw new Error(`a worker exited with ${code}`);
}

async function runPrimary() {
  note('start');
  const workers = new Set(await Promise.all([fork(), fork(), fork()]));
  const killed = [];
  for (let round = 0; round < Number(kills); round++) {
    const target = notes('ran').length + 200;
    await until(() => notes('ran').length > target);
    const owner = Number(/held since boot \d+ by pid (\d+)/.exec(readFileSync(join(dataDir, 'LOCK'), 'utf8'))[1]);
    const victim = [...workers].find(({ process: { pid } }) => pid === owner);
    victim.process.kill('SIGKILL');
    await once(victim, 'exit');
    workers.delete(victim);
    killed.push(String(owner));
    workers.add(await fork());
  }
  await Promise.all([...workers].map(finish));
  // A last process runs whatever is still stored, so a job that has not run after that is really lost.
  await finish(await fork());
  console.log(JSON.stringify({ msg: 'result', killed, ran: notes('ran'), accepted: notes('accepted'), rejected: notes('rejected') }));
}

async function runWorker() {
  const { createQueue } = await import('../../dist/queue/standalone/index.js');
  const work = async ({ id }) => {
    note('ran', id, process.pid);
    await setTimeout(5);
  };
  const queue = await createQueue({ dataDir, shareDataDir: true, handlers: { work } });
  let isFinishing = false;
  process.on('message', () => (isFinishing = true));
  process.send('ready');
  const produce = async () => {
    while (!isFinishing) {
      await queue.enqueue({ type: 'work', payload: null }).then(
        ({ id }) => note('accepted', id),
        ({ code }) => note('rejected', code),
      );
      await setTimeout(10);
    }
  };
  await Promise.all([produce(), produce()]);
  await until(async () => {
    const { ready, active, delayed } = (await queue.stats()).counts;
    return ready + active + delayed === 0;
  });
  await queue.close();
  process.disconnect();
}

await (cluster.isPrimary ? runPrimary() : runWorker());

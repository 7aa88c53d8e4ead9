// Worker processes that run the built package on a real storage. The operator stays in the test's process.
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { createQueue, type StorageSettings } from 'orchd';
import type { TcpProxy } from '../../libs/storage/src/outage/tcp-proxy.fixture.js';
import type { SeededRandom } from '../harness/seeded-random.js';
import { blackout, LEASE_MS, OUTAGE_MS, recordStalls, rush, SILENT } from './jobs.js';
import { fileRecorder, type Line } from './ledger.js';
import { flurry, type Fleet } from './operator.js';

const WORKSPACE = join(import.meta.dirname, '../..');
/** Node cannot run TypeScript by itself, so the worker and its handlers are bundled first. */
const WORKER = execFileSync(
  join(WORKSPACE, 'node_modules/.bin/esbuild'),
  [join(import.meta.dirname, 'worker.ts'), '--bundle', '--external:orchd', '--external:zod', '--platform=node', '--format=esm'],
  { encoding: 'utf8' },
);

/** An empty storage, and what is special about it. */
export interface Site extends Partial<Pick<Fleet, 'keepsCallOrder' | 'disruptions' | 'inTransactions'>> {
  readonly settings: StorageSettings;
  /** All processes reach the server through it. The fleet closes it. */
  readonly proxy?: TcpProxy;
  /** Takes the storage away from all processes. Defaults to cutting the proxy, which a service does not notice, because it reaps by itself. */
  readonly stopServer?: (ms: number) => Promise<void>;
}

export async function startRealFleet(
  { settings, proxy, stopServer, disruptions, ...site }: Site,
  directory: string,
  random: SeededRandom,
): Promise<Fleet> {
  const file = join(directory, 'ledger.jsonl');
  const processes: { child: ChildProcess; exited: Promise<unknown> }[] = [];
  const crashes: string[] = [];

  async function startWorker() {
    const name = `worker-${processes.length + 1}`;
    const argument = JSON.stringify({ name, seed: random.between(0, 2 ** 32 - 1), file, settings });
    // The package can import itself by name only from inside the workspace.
    const child = spawn(process.execPath, ['--input-type=module', '--eval', WORKER, argument], {
      cwd: WORKSPACE,
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    });
    const exited = once(child, 'exit').then(([code, signal]) => {
      if (!child.killed || code) crashes.push(`${name} exited with ${code ?? signal}`);
    });
    processes.push({ child, exited });
    await Promise.race([once(child, 'message'), exited]);
    return { child, exited };
  }

  async function restart(index: number, signal: NodeJS.Signals): Promise<void> {
    workers[index]!.child.kill(signal);
    await workers[index]!.exited;
    workers[index] = await startWorker();
  }

  async function cutProxy(ms: number): Promise<void> {
    proxy!.cut();
    await setTimeout(ms);
    proxy!.heal();
  }

  const openQueue = () => createQueue({ ...settings, log: SILENT });
  // On a shared directory, the first worker is the first owner.
  const workers = [await startWorker(), await startWorker()];
  let queue = await openQueue();
  const record = fileRecorder(file, 'operator');
  const stallTimer = recordStalls(record);

  return {
    get queue() {
      return queue;
    },
    ...site,
    usesRealTime: true,
    disruptions: {
      ...disruptions,
      ...(proxy && {
        async outage(start) {
          void start(rush);
          await setTimeout(100);
          await cutProxy(OUTAGE_MS);
        },
        blackout: (start) => start((op) => blackout(op, stopServer ?? cutProxy)),
      }),
      kill: () => restart(random.between(0, 1), 'SIGKILL'),
      async freeze() {
        const { child } = random.pick(workers);
        child.kill('SIGSTOP');
        await setTimeout(2 * LEASE_MS);
        child.kill('SIGCONT');
      },
      // On a shared directory, the operator takes over from the workers, and has to hand over when it is replaced itself.
      async deploy(start) {
        void start(flurry);
        await Promise.all(workers.map((_, index) => restart(index, 'SIGTERM')));
        const old = queue;
        queue = await openQueue();
        await old.close();
      },
    },
    record,
    now: Date.now,
    pause: (ms) => setTimeout(ms),
    async close() {
      clearInterval(stallTimer);
      await queue.close();
      for (const { child } of processes) child.kill('SIGKILL');
      await Promise.all(processes.map(({ exited }) => exited));
      await proxy?.close();
      if (crashes.length > 0) throw new Error(crashes.join(', '));
      const lines = readFileSync(file, 'utf8').trimEnd().split('\n');
      return lines.map((line) => JSON.parse(line) as Line);
    },
  };
}

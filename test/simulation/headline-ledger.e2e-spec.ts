// Jobs finish in every way, across clean restarts and with retention. The test keeps its own ledger, and the diagnosis must agree with it.
import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { createQueue, DiscardJob, type WorkflowContext, type Queue } from 'orchd';
import { DeadJobs } from '../../libs/api/src/monitoring/dead-jobs.js';
import { RetryingJobs } from '../../libs/api/src/monitoring/retrying-jobs.js';
import { silentFailures } from '../../libs/api/src/monitoring/silent-failures.js';
import { Snapshot } from '../../libs/api/src/monitoring/snapshot.js';
import { findProblems, type Facts } from '../../libs/api/src/problems/index.js';
import { ManualClock } from '../../libs/storage/src/testing/manual-clock.js';
import { seeded } from '../harness/seeded-random.js';
import { SILENT } from '../promises/jobs.js';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
/** Figures are kept by the minute, so no multiple of this may be close to an hour. */
const ROUND_MINUTES = 23;
const TYPES = { done: 'mail', bounce: 'mail', bug: 'mail', stepBug: 'mail', declined: 'order', undone: 'order', expired: 'code' } as const;
type Ending = keyof typeof TYPES;

let clock: ManualClock;
let dataDir: string;
let queue: Queue;
let ledger: { id: string; ending: Ending; at: number; isRepaired?: boolean }[];

async function handle({ id, payload }: { id: string; payload: unknown }, ctx: WorkflowContext): Promise<void> {
  if (payload === 'done' || ledger.some((entry) => entry.id === id && entry.isRepaired)) return;
  if (payload === 'bounce' || payload === 'declined') throw new DiscardJob('rejected');
  if (payload === 'bug') throw new Error('a bug');
  await ctx.step('send', () => Promise.reject(new Error('a bug in a step')));
}

async function start(): Promise<void> {
  const mail = { handle, maxAttempts: 1, steps: { maxAttempts: 1 } };
  const handlers = { mail, order: { ...mail, cancelOnFailure: true, onCancel: () => undefined }, code: { handle, expireAfterMs: 1000 } };
  const retention = { keepFinished: 50, keepDeadMs: 2 * HOUR_MS };
  queue = await createQueue({ storage: 'wal', dataDir, fsync: 'never', clock, log: SILENT, handlers, ...retention });
}

beforeEach(async () => {
  [clock, ledger] = [new ManualClock(Date.UTC(2030, 0, 7)), []];
  jest.spyOn(Date, 'now').mockImplementation(() => clock.wallMs());
  dataDir = await mkdtemp(join(tmpdir(), 'orchd-ledger-'));
  await start();
});

afterEach(async () => {
  await queue.close();
  jest.restoreAllMocks();
  await rm(dataDir, { recursive: true });
});

/** Advances the clock, and waits for a write so that the clock cannot outrun a slow disk. */
async function tick(ms: number): Promise<void> {
  clock.advance(ms);
  await setImmediate();
  await queue.internals.storage.changeRecord({ kind: 'test', name: 'tick', text: String(clock.wallMs()), durable: true });
}

async function pass(minutes: number): Promise<void> {
  for (let i = 0; i < minutes * 3; i++) await tick(MINUTE_MS / 3);
}

async function drain(): Promise<void> {
  for (;;) {
    const { ready, active, delayed } = (await queue.stats()).counts;
    if (ready + active + delayed === 0) return;
    await tick(5);
  }
}

/** Adds enough successes to keep the deaths rare, because only rare deaths can be hidden. */
async function run(endings: readonly Ending[]): Promise<void> {
  await queue.pause('default');
  const add = async (ending: Ending): Promise<void> => {
    const id = `job-${ledger.length}`;
    ledger.push({ id, ending, at: clock.wallMs() });
    await queue.enqueue({ id, type: TYPES[ending], payload: ending });
  };
  await Promise.all([...new Array<Ending>(200).fill('done'), ...endings].map(add));
  await tick(2000);
  await queue.resume('default');
  await drain();
}

const entries = (...endings: Ending[]) => ledger.filter(({ ending }) => endings.includes(ending));
const open = (...endings: Ending[]) => entries(...endings).filter(({ at, isRepaired }) => !isRepaired && clock.wallMs() - at < HOUR_MS);

async function repairOne(): Promise<void> {
  const entry = open('bug', 'stepBug').at(-1);
  if (!entry) return;
  entry.isRepaired = true;
  await queue.retry(entry.id);
  await drain();
}

async function deleteBounces(): Promise<void> {
  for (const { id } of open('bounce')) if (await queue.get(id)) await queue.delete(id);
}

async function restart(): Promise<void> {
  await queue.close();
  await start();
}

async function compare(): Promise<void> {
  const { storage } = queue.internals;
  const errors = {
    ...(await new DeadJobs(queue).errors(new Snapshot(storage))),
    ...(await new RetryingJobs(queue, storage).summary()),
    ...(await silentFailures(queue)),
  };
  expect(errors.endings).toEqual({
    done: ledger.filter(({ ending, isRepaired }) => ending === 'done' || isRepaired).length,
    died: entries('bounce', 'bug', 'stepBug').length,
    discarded: entries('bounce').length,
    undone: entries('declined', 'undone').length,
    expired: entries('expired').length,
  });
  const facts = { now: clock.wallMs(), errors, stats: {}, queues: [], overdue: [], processes: null } as unknown as Facts;
  const reported = new Set(findProblems(facts).map(({ title }) => /mail|order/.exec(title)?.[0] ?? title));
  expect(reported).toEqual(new Set(open('bug', 'stepBug', 'undone').map(({ ending }) => TYPES[ending])));
}

it.each<[string, Ending[]]>([
  ['a healthy load', ['bounce', 'declined', 'expired']],
  ['mixed endings', ['bounce', 'declined', 'expired', 'bug', 'stepBug', 'undone']],
])('agrees with the ledger of %s', (_, endings) =>
  seeded(async (random) => {
    for (let round = 0; round < 12; round++) {
      await run(['bounce', random.pick(endings)]);
      for (const action of [restart, repairOne, deleteBounces]) if (random.next() < 0.4) await action();
      await pass(1);
      await compare();
      await pass(ROUND_MINUTES - 1);
    }
    expect(await queue.get(ledger[0]!.id)).toBeNull();
  }),
);

it('lets no deleted bounce hide a failed step, and clears the headline with the last repair', async () => {
  await run(['bounce', 'bounce', 'stepBug', 'stepBug']);
  for (const action of [deleteBounces, repairOne, () => run(['bounce']), restart, repairOne]) {
    await action();
    await pass(1);
    await compare();
  }
});

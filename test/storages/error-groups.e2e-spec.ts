// Jobs fail with random messages. Each group of `GET /errors` must select exactly the jobs that it counts.
import { expect, it, jest } from '@jest/globals';
import type { StorageSettings } from '@orchd/storage';
import { DeadJobs } from '../../libs/api/src/monitoring/dead-jobs.js';
import { RetryingJobs } from '../../libs/api/src/monitoring/retrying-jobs.js';
import { Snapshot } from '../../libs/api/src/monitoring/snapshot.js';
import { createQueue, type CreateQueueOptions, type Queue, type WorkflowContext } from '../../libs/queue/src/standalone/index.js';
import { describeQueues } from '../harness/every-storage.js';
import { eventually, seeded, ServiceFixture, type SeededRandom } from '../harness/index.js';

jest.setTimeout(300_000);

const KEY = Buffer.alloc(32, 7).toString('base64');
const BACKOFF = { delayMs: 3_600_000 };
const ignore = (): void => undefined;
const SILENT = { error: ignore, warn: ignore, debug: ignore };
/** Each of these must be one group, whatever its values are. */
const FAULTS = [
  'invoice {hex} not found',
  'invoice template not found',
  'user "{name}" is locked',
  'bad api_key: expired',
  'bad api_key: revoked',
  'GET https://shop.example/{hex}?token={hex} failed: HTTP 500',
  'GET https://shop.example/{hex}?token={hex} failed: HTTP 402',
  'Invalid call for {number}:\n\nNo row {number}',
  'Invalid call for {number}:\n\nRow {number} is locked',
];
/** A label is shorter than this, and so is the encrypted line about a step's retry. */
const LONG = `parcel {number} is ${'very '.repeat(70)}late`;
const PIECES = [
  'invoice',
  'not found',
  'failed:',
  '{hex}',
  '{number}',
  '{name}',
  "'{name}'",
  '"',
  '…',
  '\n',
  '\r',
  'é😀',
  'long '.repeat(59),
];

interface Failure {
  readonly message: string;
  /** The entry of `FAULTS`, unless the message is random. */
  readonly fault?: string;
  readonly inStep: boolean;
  readonly dies: boolean;
}

const orchd = new ServiceFixture();

async function fail({ payload }: { payload: unknown }, ctx: WorkflowContext): Promise<void> {
  const { message, inStep, dies } = payload as Failure;
  const reject = (): Promise<void> => Promise.reject(new Error(message));
  await (inStep ? ctx.step('pay', reject, { maxAttempts: dies ? 1 : 2, backoff: BACKOFF }) : reject());
}

function randomFailures(random: SeededRandom): Failure[] {
  const some = <T>(max: number, make: () => T): T[] => Array.from({ length: random.between(1, max) }, make);
  const values: Record<string, () => string> = {
    hex: () => Array.from({ length: 8 }, () => random.pick([...'01abcdef'])).join(''),
    // A number that starts with 4 or 5 could be a status, which has a group of its own.
    number: () => some(6, () => random.pick([...'1236789'])).join(''),
    name: () => random.pick(['ada', 'bo', 'Cleo', 'dmitri', 'Eve Lin']),
  };
  const fill = (text: string): string => text.replaceAll(/\{(\w+)\}/g, (_, kind: string) => values[kind]!());
  return [true, false].flatMap((dies) =>
    [true, false].flatMap((inStep) => {
      const noise = Array.from({ length: 8 }, () => some(4, () => random.pick(PIECES)).join(' '));
      return [...FAULTS, LONG, ...noise].flatMap((text) =>
        some(3, () => ({ message: fill(text), fault: FAULTS.includes(text) ? text : undefined, inStep, dies })),
      );
    }),
  );
}

async function withQueue<T>(options: CreateQueueOptions, use: (queue: Queue) => Promise<T>): Promise<T> {
  const queue = await createQueue({ log: SILENT, ...options });
  try {
    return await use(queue);
  } finally {
    await queue.close();
  }
}

/** Resolves with the failure of each job by its id, once all have failed. */
async function failAll(queue: Queue, failures: readonly Failure[]): Promise<Map<string, Failure>> {
  const jobs = await queue.enqueueMany(failures.map((payload) => ({ type: 'order', payload, maxAttempts: payload.dies ? 1 : 2 })));
  await eventually('all have failed', async () => {
    const { dead, delayed } = await queue.counts('default');
    return dead + delayed === failures.length;
  });
  return new Map(jobs.map(({ id }, i) => [id, failures[i]!]));
}

/** Checks that the groups divide the jobs among them, and resolves with the ids of each group. */
async function selectGroups(queue: Queue, failures: ReadonlyMap<string, Failure>): Promise<string[][]> {
  const { storage } = queue.internals;
  const { errors } = await new DeadJobs(queue).errors(new Snapshot(storage));
  const { retrying = [] } = await new RetryingJobs(queue, storage).summary();
  const selections: string[][] = [];
  for (const group of [...errors, ...retrying]) {
    const { cause, error, jobs: counted } = group;
    const isDead = 'last_hour' in group;
    const { jobs } = await queue.search({ cause, limit: 1000, brief: true, ...(isDead ? { state: 'dead' } : { retrying: true }) });
    const { count } = await queue.bulk(isDead ? 'retry' : 'run', { cause }, { dryRun: true });
    expect({ error, listed: jobs.length, count }).toEqual({ error, listed: counted, count: counted });
    selections.push(jobs.map(({ id }) => id));
  }
  expect(selections.flat().sort()).toEqual([...failures.keys()].sort());
  return selections;
}

function handlerOn(settings: StorageSettings): CreateQueueOptions {
  return { ...settings, workers: 8, handlers: { order: { backoff: BACKOFF, handle: fail } } };
}

describeQueues(orchd, (place, kind) => {
  // A remote storage accepts no keys, because its service does the encryption.
  it.each(kind === 'remote' ? [false] : [false, true])('selects exactly the jobs of each group of errors (encrypted: %s)', (isEncrypted) =>
    seeded(async (random) => {
      const settings = { ...(await place()), ...(isEncrypted && { encryptionKeys: [KEY] }) };
      await withQueue(handlerOn(settings), async (queue) => {
        const failures = await failAll(queue, randomFailures(random));
        const selections = await selectGroups(queue, failures);
        expect(selections.length).toBeGreaterThan(30);
        // A dead job's error starts with its step, so each fault has two groups of dead jobs and one of retrying jobs.
        const faults = selections.map((ids) => [...new Set(ids.flatMap((id) => failures.get(id)!.fault ?? []))]);
        expect(faults.filter(({ length }) => length > 0).sort()).toEqual(FAULTS.flatMap((fault) => [[fault], [fault], [fault]]).sort());

        const { errors } = await new DeadJobs(queue).errors(new Snapshot(queue.internals.storage));
        const { cause, jobs } = random.pick(errors);
        expect(await queue.bulk('delete', { cause, states: ['dead'] })).toMatchObject({ count: jobs });
        const { jobs: left } = await queue.list({ limit: 1000, brief: true });
        expect(left.map(({ id }) => id).sort()).toEqual(
          selections
            .toSpliced(
              errors.findIndex((group) => group.cause === cause),
              1,
            )
            .flat()
            .sort(),
        );
      });
    }),
  );
});

it('selects the jobs whose errors cannot be decrypted', () =>
  seeded(async (random) => {
    const settings = { storage: 'wal', dataDir: orchd.folder() } as const;
    const dying = randomFailures(random).filter(({ dies }) => dies);
    const failures = await withQueue(handlerOn({ ...settings, encryptionKeys: [KEY] }), (queue) => failAll(queue, dying));
    await withQueue({ ...settings, encryptionKeys: ['none'] }, async (queue) => {
      const { errors } = await new DeadJobs(queue).errors(new Snapshot(queue.internals.storage));
      expect(errors).toMatchObject([{ error: '[cannot be decrypted]', jobs: failures.size }]);
      expect(await queue.bulk('delete', { cause: errors[0]!.cause })).toMatchObject({ count: failures.size });
    });
  }));

it('labels each group with a pattern that matches all of its jobs', () =>
  seeded((random) =>
    withQueue(handlerOn({ storage: 'memory' }), async (queue) => {
      await failAll(queue, Array.from({ length: 5 }, () => randomFailures(random).filter(({ dies }) => dies)).flat());
      for (const { cause, error, jobs } of (await new DeadJobs(queue).errors(new Snapshot(queue.internals.storage))).errors)
        expect({ error, ...(await queue.bulk('retry', { cause, error }, { dryRun: true })) }).toMatchObject({ error, count: jobs });
    }),
  ));

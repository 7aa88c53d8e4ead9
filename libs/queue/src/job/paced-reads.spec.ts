import type { JobRecord, StorageAdapter } from '@orchd/storage/core';
import { setImmediate } from 'node:timers/promises';
import { getPaced, getRelative } from './paced-reads.js';

const SMALL = { payload: '1', result: null } as JobRecord;
const LARGE = { payload: '1', result: 'x'.repeat(65_536) } as JobRecord;

let open: ((reply: JobRecord | Error) => void)[];
let storage: StorageAdapter;

beforeEach(() => {
  open = [];
  const get = () => new Promise((resolve, reject) => open.push((reply) => (reply instanceof Error ? reject(reply) : resolve(reply))));
  storage = { get } as unknown as StorageAdapter;
});

const readMany = () => Array.from({ length: 100 }, (_, i) => getPaced(storage, String(i)).catch(() => 'failed'));

async function answer(...replies: (JobRecord | Error)[]): Promise<void> {
  for (const reply of replies) {
    open.shift()!(reply);
    await setImmediate();
  }
}

async function answerAll(reply: JobRecord): Promise<void> {
  while (open.length > 0) await answer(reply);
}

it.each([
  ['no reply', [], 32],
  ['a small job', [SMALL], 99],
  ['a large job', [LARGE], 32],
  ['a large job and a small one', [LARGE, SMALL], 32],
  ['a large job and a failure', [LARGE, new Error('timeout')], 98],
])('after %s, the right number of 100 reads is running', async (_, replies, running) => {
  void Promise.all(readMany());
  await answer(...replies);
  expect(open).toHaveLength(running);
});

it('forgets the large jobs of an earlier burst', async () => {
  void Promise.all(readMany());
  await answerAll(LARGE);
  void Promise.all(readMany());
  await answer(SMALL);
  expect(open).toHaveLength(99);
});

it('keeps the values of a large job, except in a relative', async () => {
  const jobs = Promise.all([getPaced(storage, 'a'), getRelative(storage, 'b'), getRelative(storage, 'c')]);
  await answer(LARGE, LARGE, SMALL);
  expect(await jobs).toEqual([LARGE, { payload: 'null', result: null }, SMALL]);
});

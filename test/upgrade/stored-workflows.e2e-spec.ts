// Each directory in `golden` is the log of one release, as it was on the disk while that release was running. Never change one.
// After a release, add its log with `ORCHD_GOLDEN=write-workflows npm run jest -- stored-workflows`.
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import { createQueue, type CreateQueueOptions, type Queue } from 'orchd';
import { systemClock } from '../../libs/storage/src/contract/index.js';
import { describeWith, ServiceFixture } from '../harness/index.js';
import { HISTORY, importRelease, LAST_RELEASE } from '../harness/releases.js';
import { leaveUnfinished, workerFor, WORKFLOWS, workflowsOf } from './unfinished-workflows.js';
import { DAY } from './workflow-script.js';

const GOLDEN = join(import.meta.dirname, 'golden');
const SEGMENT = 'wal-0000000001.log';
const orchd = new ServiceFixture('file');

if (process.env.ORCHD_GOLDEN === 'write-workflows') {
  it(`writes the log of ${LAST_RELEASE}`, async () => {
    const [dataDir, outage] = [orchd.folder(), new AbortController()];
    const worker = workerFor(workflowsOf(LAST_RELEASE), outage.signal);
    const queue = await (await importRelease()).createQueue({ ...worker.options, dataDir });
    try {
      await leaveUnfinished(queue, worker);
      const { jobs } = await queue.list({ limit: 100 });
      mkdirSync(join(GOLDEN, LAST_RELEASE));
      writeFileSync(join(GOLDEN, LAST_RELEASE, `${SEGMENT}.gz`), gzipSync(readFileSync(join(dataDir, SEGMENT))));
      const states = Object.fromEntries(jobs.map(({ id, state }) => [id, state]));
      writeFileSync(join(GOLDEN, LAST_RELEASE, 'content.json'), `${JSON.stringify({ writtenAt: Date.now(), states }, null, 2)}\n`);
    } finally {
      outage.abort();
      await queue.close();
    }
  });
}

describe.each(readdirSync(GOLDEN))('the log that %s has left', (release) => {
  const { writtenAt, states } = JSON.parse(readFileSync(join(GOLDEN, release, 'content.json'), 'utf8')) as {
    writtenAt: number;
    states: Record<string, string>;
  };

  /** Opens a copy of the log with a clock that starts at the given time. */
  function open(time: number, options: CreateQueueOptions, create = createQueue): Promise<Queue> {
    const [dataDir, shift] = [orchd.folder(), time - Date.now()];
    writeFileSync(join(dataDir, SEGMENT), gunzipSync(readFileSync(join(GOLDEN, release, `${SEGMENT}.gz`))));
    return create({ ...options, dataDir, clock: { ...systemClock, wallMs: () => Date.now() + shift } });
  }

  it('has every job in its state, and a timeline for each', async () => {
    const queue = await open(writtenAt, workerFor(workflowsOf(release)).options);
    try {
      const { jobs } = await queue.list({ limit: 100 });
      const reopened = Object.entries(states).map(([id, state]) => [
        id,
        state === 'active' ? expect.stringMatching(/ready|delayed/) : state,
      ]);
      expect(Object.fromEntries(jobs.map(({ id, state }) => [id, state]))).toEqual(Object.fromEntries(reopened));
      for (const id of workflowsOf(release)) expect((await queue.timeline(id))!.entries).not.toEqual([]);
    } finally {
      await queue.close();
    }
  });

  function itFinishesWorkflows(load: () => Promise<{ createQueue: typeof createQueue }>, isRelease = false): void {
    const { runs, options } = workerFor(workflowsOf(release));
    let queue: Queue;
    beforeAll(async () => {
      queue = await open(writtenAt + 8 * DAY, options, (await load()).createQueue);
      await queue.resume('default');
    });
    afterAll(() => queue.close());

    it.each(workflowsOf(release))('finishes the workflow "%s", and repeats no step', async (id) => {
      const workflow = { ...WORKFLOWS[id]!, ...(isRelease && WORKFLOWS[id]!.onRelease) };
      await workflow.after?.(queue, id);
      expect(await queue.waitFor(id)).toMatchObject(workflow.job);
      expect(runs[id]).toEqual(workflow.runs);
    });
  }

  describe('eight days later', () => itFinishesWorkflows(() => Promise.resolve({ createQueue })));

  // This proves that the expected results are those of the release.
  if (release === LAST_RELEASE)
    describeWith([HISTORY], 'eight days later, on that release', () => itFinishesWorkflows(importRelease, true));
});

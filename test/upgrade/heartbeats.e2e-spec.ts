import { expect, it } from '@jest/globals';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createQueue, type Queue } from 'orchd';
import { describeWith, eventually } from '../harness/index.js';
import { historyUpTo, importRelease } from '../harness/releases.js';

const ignore = (): void => undefined;

describeWith([historyUpTo('0.4.0')], 'a heartbeat with declared schedules', () => {
  it('is read by version 0.4.0', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'orchd-heartbeats-'));
    const queues: Queue[] = [];
    try {
      const old = await importRelease('0.4.0');
      const storage = { dataDir: join(directory, 'data'), shareDataDir: true, log: { debug: ignore, warn: ignore, error: ignore } };
      const report = { handle: () => null, schedules: { daily: { cron: '@daily' } } };
      queues.push(await old.createQueue(storage), await createQueue(storage), await createQueue({ ...storage, handlers: { report } }));
      await eventually('the schedule is reported', async () => (await queues[1]!.schedules.list()).length === 1);
      expect(await queues[0]!.fleet.processes()).toMatchObject([{ state: 'alive' }]);
    } finally {
      for (const queue of queues.reverse()) await queue.close();
      rmSync(directory, { recursive: true });
    }
  });
});

import { expect, it } from '@jest/globals';
import { SCHEDULE_PATTERN } from '@orchd/storage/core';
import { createQueue } from '../standalone/index.js';
import { nameAdvice } from './name-advice.js';

const daily = { cron: '0 3 * * *' };

function suggestion({ message }: Error): string {
  return /Use '(.*)' instead/.exec(message)![1]!;
}

it.each(['Europe/Berlin', 'digest:America/Argentina/Buenos_Aires'])('suggests a name that works instead of %s', async (name) => {
  await using queue = await createQueue({ storage: 'memory' });
  const put = (name: string) => queue.schedules.put(name, { type: 'digest', ...daily }).then((schedule) => schedule.name);
  const declare = (name: string) =>
    createQueue({ storage: 'memory', workers: 0, handlers: { digest: { handle: () => undefined, schedules: { [name]: daily } } } }).then(
      async (own) => {
        await own.close();
        return name;
      },
    );
  for (const create of [put, declare]) expect(await create(await create(name).catch(suggestion))).toBe(name.replaceAll('/', '.'));
});

it('suggests another name for each time zone, and none that would still be invalid', () => {
  const zones = new Set([...Intl.supportedValuesOf('timeZone'), 'Etc/GMT+1', 'Etc/GMT-1']);
  const advice = new Set(zones.values().map((zone) => nameAdvice(zone, SCHEDULE_PATTERN)));
  expect([advice.size, advice.has('')]).toEqual([zones.size, false]);
  expect(['Müller', '/daily', 'a/'.repeat(50)].map((name) => nameAdvice(name, SCHEDULE_PATTERN))).toEqual(['', '', '']);
});

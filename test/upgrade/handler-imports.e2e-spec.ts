// The service can be upgraded without the copy of orchd that its handler modules import.
import { expect, it, jest } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ErrorsDto, JobDto } from 'orchd/api';
import { describeWith, eventually, JobClient, ServiceFixture } from '../harness/index.js';
import { buildRelease, HISTORY, LAST_RELEASE } from '../harness/releases.js';

jest.setTimeout(300_000);

const WAITING = { state: 'delayed', attempts: 0, error: null };
/** For each value that a handler can throw, what becomes of its job and whether that death is deliberate. */
const OUTCOMES: Record<string, { job: object; isDeliberate?: true }> = {
  "new DiscardJob('no such mailbox')": { job: { state: 'dead', error: { code: 'discarded' } }, isDeliberate: true },
  "Object.assign(new DiscardJob('bounced'), { name: 'Bounce' })": {
    job: { state: 'dead', error: { code: 'discarded' } },
    isDeliberate: true,
  },
  "new Error('SMTP 535')": { job: { state: 'dead' } },
  'new SnoozeJob(3_600_000)': { job: WAITING },
  "new RateLimited(3_600_000, { scope: 'group' })": { job: WAITING },
  'new RateLimited(3_600_000)': { job: { attempts: 0, error: null, state: expect.stringMatching(/delayed|ready/) } },
};
const PLACES = {
  handler: 'fail()',
  step: "ctx.step('send', fail)",
  'step-with-attempts': "ctx.step('send', fail, { maxAttempts: 1 })",
};

const orchd = new ServiceFixture();

describeWith([HISTORY], `a handler that imports ${LAST_RELEASE}`, () => {
  it.each(['thread', 'process'])('can throw every outcome, also in a step, with runIn %s', async (runIn) => {
    const cases = Object.keys(PLACES).flatMap((place) =>
      Object.keys(OUTCOMES).map((thrown, i) => ({ place, thrown, id: `${place}-${i}` })),
    );
    const handlers = orchd.folder();
    writeFileSync(
      join(handlers, 'mail.mjs'),
      `import { DiscardJob, RateLimited, SnoozeJob } from ${JSON.stringify(await buildRelease())};
        export const type = 'mail', options = { runIn: '${runIn}' };
        const cases = { ${cases.map(({ id, place, thrown }) => `'${id}': (ctx, fail = () => { throw ${thrown}; }) => ${PLACES[place as 'step']}`).join(',\n')} };
        export const handle = (job, ctx) => cases[job.id](ctx);`,
    );
    const service = await orchd.start({ storage: 'memory', flags: ['--handlers', handlers, '--workers', '1'] });
    const jobs = new JobClient(service);
    for (const { id, thrown } of cases) {
      await jobs.accepted({ id, type: 'mail', max_attempts: 1, group: { key: id, limit: 1 } });
      const job = await eventually(`the outcome of ${id}`, async () => {
        const { body } = await service.call<JobDto>('GET', `/jobs/${id}`);
        return body.starts > 0 && body.state !== 'active' && body;
      });
      expect(job).toMatchObject({ id, ...OUTCOMES[thrown]!.job });
      if (thrown !== 'new RateLimited(3_600_000)') continue;
      expect((await service.call('GET', '/queues')).body).toMatchObject({ queues: [{ paused: true }] });
      await service.post(`/jobs/${id}/cancel`);
      await service.post('/queues/default/resume');
    }
    const discarded = cases.filter(({ thrown }) => OUTCOMES[thrown]!.isDeliberate).length;
    const endings = await eventually('all deaths in the figures', async () => {
      const { body } = await service.call<ErrorsDto>('GET', '/errors');
      return body.endings?.died === discarded + Object.keys(PLACES).length && body.endings;
    });
    expect(endings).toMatchObject({ discarded });
  });
});

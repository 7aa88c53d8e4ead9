import type { JobRecord, MovedJob, RecordedError } from '../../contract/index.js';
import { LIMITS } from '../../contract/index.js';
import { isJobImporter } from '../../contract/storage-adapter.js';
import assert from '../assert.js';
import type { KitChapter } from '../kit-case.js';
import type { Workbench } from '../workbench.js';

const LIVES_LONG = { maxAttempts: 100, backoff: { baseMs: 0, capMs: 0 } };

/** Fails the only job in the queue, and returns its error. */
async function fail(bench: Workbench, message: string, place?: string): Promise<RecordedError> {
  const lease = await bench.take();
  await bench.adapter.nack(lease, { code: 'failed', message, place }, { retryInMs: 0 });
  return (await bench.get(lease.id)).error!;
}

function messages({ earlierErrors = [] }: JobRecord): string[] {
  return earlierErrors.map(({ message }) => message);
}

export const earlierErrors: KitChapter = {
  title: 'the errors of the last five failures',
  cases: [
    {
      title: 'are kept oldest first, each with its time and code, also across a redrive',
      only: ['earlierErrors'],
      async run(bench) {
        const id = await bench.add(LIVES_LONG);
        assert.equal((await bench.get(id)).earlierErrors, undefined);
        const errors = [await fail(bench, 'no 0')];
        assert.equal((await bench.get(id)).earlierErrors, undefined, 'a single error is only reported as the latest');
        for (let i = 1; i < 7; i++) {
          errors.push(await fail(bench, `no ${i}: \u{1f4a5} ü`));
          assert.deepEqual((await bench.get(id)).earlierErrors, errors.slice(0, -1).slice(-LIMITS.earlierErrors));
          await bench.advance(2);
        }
        await bench.adapter.requeue(await bench.take(), 'hung');
        assert.deepEqual((await bench.get(id)).earlierErrors, errors.slice(-LIMITS.earlierErrors), 'a requeue has an error as well');
        const lease = await bench.take();
        await bench.adapter.release(lease);
        const before = await bench.get(id);
        assert.deepEqual(before.earlierErrors, errors.slice(-LIMITS.earlierErrors), 'a release adds no error');
        await bench.adapter.nack(await bench.take(), { code: 'discarded', message: 'useless' }, { dead: true });
        const { earlierErrors: kept } = await bench.get(id);
        assert.deepEqual((await bench.adapter.redrive(id)).earlierErrors, kept);
        assert.equal(kept?.at(-1)?.code, 'hung');
      },
    },
    {
      title: 'each keep their own location, as one short line',
      only: ['earlierErrors'],
      async run(bench) {
        const id = await bench.add(LIVES_LONG);
        for (const place of ['a.js:1 on one', undefined, 'two\tlines\n', `a${'é'.repeat(100)}`]) await fail(bench, 'a\tb', place);
        if (bench.capabilities.persistent) await bench.crash();
        await bench.adapter.requeue(await bench.take(), 'hung');
        const job = await bench.get(id);
        const places = [...job.earlierErrors!, job.error!].map(({ place }) => place);
        assert.deepEqual(places, ['a.js:1 on one', undefined, 'two lines ', `a${'é'.repeat(31)}`, undefined]);
        assert.equal(messages(job)[0], 'a\tb');
      },
    },
    {
      title: 'can lose the end of a long message, but not its start',
      only: ['earlierErrors'],
      async run(bench) {
        const id = await bench.add(LIVES_LONG);
        const long = ['é'.repeat(1000), `a${'é'.repeat(1000)}`, 'x'.repeat(LIMITS.errorMessage), '\u{1f4a5}'.repeat(500)];
        for (const message of [...long, 'last']) await fail(bench, message);
        const kept = messages(await bench.get(id));
        assert.equal(kept.length, long.length);
        for (const [i, message] of kept.entries()) {
          assert.ok(message.length >= 40 && long[i]!.startsWith(message), `${message} is the start of error ${i}`);
        }
      },
    },
    {
      title: 'survive a crash and a clean close',
      only: ['earlierErrors', 'persistent'],
      async run(bench) {
        const id = await bench.add(LIVES_LONG);
        for (let i = 0; i < 4; i++) await fail(bench, `no ${i}`);
        for (const end of ['crash', 'reopen'] as const) {
          await bench[end]();
          assert.deepEqual(messages(await bench.get(id)), ['no 0', 'no 1', 'no 2']);
        }
      },
    },
    {
      title: 'are imported with their job',
      only: ['earlierErrors', 'importer'],
      async run(bench) {
        const id = await bench.add(LIVES_LONG);
        for (let i = 0; i < 4; i++) await fail(bench, `no ${i}`, `line ${i}`);
        await bench.adapter.nack(await bench.take(), { code: 'failed', message: 'last', place: 'the end' }, { dead: true });
        const job = await bench.get(id);
        const moved: MovedJob = { ...job, id: 'moved', fingerprint: null, delayMs: null, finishedForMs: 1000 };
        assert.ok(isJobImporter(bench.adapter));
        assert.deepEqual(await bench.adapter.importJobs([moved], 0), ['imported']);
        assert.deepEqual((await bench.get('moved')).earlierErrors, job.earlierErrors);
        assert.deepEqual((await bench.get('moved')).error, job.error);
      },
    },
  ],
};

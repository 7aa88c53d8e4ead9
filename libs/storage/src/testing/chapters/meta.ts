import { LIMITS, type JobMeta } from '../../contract/index.js';
import { isJobImporter } from '../../contract/storage-adapter.js';
import assert from '../assert.js';
import { rejectsField } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';

const entries = (count: number, value: string): JobMeta => Object.fromEntries(Array.from({ length: count }, (_, i) => [`n${i}`, value]));

const SMALL = { tenant: 'acme', 'request.id': '"\t\n\0 é🙂' };
const LARGEST = entries(LIMITS.metaEntries, 'é'.repeat(LIMITS.metaValue));
const SAMPLES = [SMALL, undefined, LARGEST];

export const meta: KitChapter = {
  title: 'meta',
  cases: [
    {
      title: 'is returned by claims and lists, also after a failure and a crash',
      only: ['meta'],
      async run(bench) {
        await bench.addAll(SAMPLES.length, (i) => ({ meta: SAMPLES[i] }));
        const claimed = await bench.claim({ limit: SAMPLES.length });
        for (const job of claimed) await bench.adapter.nack(job, { code: 'failed', message: 'no' }, { retryInMs: 0 });
        if (bench.capabilities.persistent) await bench.crash();
        for (const jobs of [claimed, await bench.all({ brief: true }), await bench.claim({ limit: SAMPLES.length })]) {
          const found = jobs.map((job) => job.meta);
          assert.deepEqual(found, SAMPLES);
        }
      },
    },
    {
      title: 'is taken from the first request, and is deleted with its job',
      only: ['meta'],
      async run(bench) {
        const request = { id: 'one', fingerprint: 'same', delayMs: 3_600_000 };
        await bench.add({ ...request, meta: LARGEST });
        await bench.add({ ...request, meta: SMALL });
        assert.deepEqual((await bench.adapter.cancel('one')).meta, LARGEST);
        await bench.adapter.forget('one');
        assert.equal((await bench.get(await bench.add({ ...request, meta: {} }))).meta, undefined);
      },
    },
    {
      title: 'is imported with its job',
      only: ['meta', 'importer'],
      async run(bench) {
        const job = await bench.get(await bench.add({ meta: SMALL }));
        assert.ok(isJobImporter(bench.adapter));
        await bench.adapter.importJobs([{ ...job, id: 'moved', fingerprint: null, delayMs: null, finishedForMs: null }], 0);
        assert.deepEqual((await bench.get('moved')).meta, SMALL);
      },
    },
    {
      title: 'is rejected by name if it exceeds its limits, or if the storage does not support it',
      async run(bench) {
        const add = (value: unknown) => bench.add({ meta: value as JobMeta });
        for (const value of [null, ['a'], new Map(), { 'a b': '' }, entries(LIMITS.metaEntries + 1, '')])
          await rejectsField(add(value), 'meta');
        for (const tenant of [7, 'x'.repeat(LIMITS.metaValue + 1)]) await rejectsField(add({ tenant }), 'meta.tenant');
        if (!bench.capabilities.meta) await rejectsField(add(SMALL), 'meta');
        assert.deepEqual(await bench.all(), []);
      },
    },
  ],
};

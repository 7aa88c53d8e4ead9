/// <reference lib="esnext.temporal" />
import { readFileSync } from 'node:fs';
import { DiscardJob, RateLimited } from '../../handler/thrown-outcomes.js';
import { describeValue } from '../../job/typed-values.fixture.js';
import { HOUR, Workflow } from '../workflow.fixture.js';
import { until } from '../../worker-pool/pool.fixture.js';
import { awaitedMark, busyMark, invalidStreak, refusalStreak, RESERVED, seenChild, snoozeStreak, wasRetriedSince } from './reserved.js';
import { readRetryLine, retryLine } from './retry-line.js';
import { savedValue } from './step-format.js';
import { stoppedRunValue } from './stopped-runs.js';
import { maskUserData } from './user-data.js';

const golden = JSON.parse(readFileSync(new URL('golden.json', import.meta.url), 'utf8')) as Record<string, Record<string, string>>;

it('stores a workflow exactly as golden.json has it', async () => {
  const w = await Workflow.create();
  w.f.registry.register('child', w.work('child', 1, new DiscardJob('out of stock')));
  await w.start(
    async (ctx) => {
      await ctx.version(2);
      await ctx.step('größe', w.work('limited', 1, new RateLimited(10, { scope: 'group' })));
      await ctx.step('charge', w.work('charge', 1));
      await Promise.all(['a', 'b'].map((name) => ctx.step(name, w.work(name, 1)))).catch(() => ctx.save({ row: 5 }));
      await ctx
        .children('parts', [{ type: 'child' }])
        .results()
        .catch(() => ctx.sleep('nap', HOUR));
    },
    { steps: { maxAttempts: 1 }, version: 2, expireAfterMs: HOUR, onCancel: (_, ctx) => ctx.waitForSignal('returned') },
    { id: 'order' },
  );
  const { queue, storage } = w.f;
  await w.finish();
  await queue.retry(w.id);
  while ((await w.settled()).waitsFor === 'children');
  await queue.update(w.id, { runAt: w.f.clock.wallMs() + 2 * HOUR });
  await queue.cancel(w.id);
  await w.settled();
  const [child] = (await storage.saved(w.id, { of: 'outcomes' })).values;
  const { values } = await storage.saved(w.id, { of: 'steps' });
  const stored = [...values, ...(await storage.signals(w.id, {})), ...(await storage.signals(child!.name, {}))];
  await w.f.close();
  const actual = Object.fromEntries(stored.map(({ name, text }) => [name, text!.replace(/"id":"[^"]+"/, '"id":"random"')]));
  expect(actual).toEqual(golden.workflow);
});

it('stores and reads every kept type exactly as golden.json has it', async () => {
  const zoned = Temporal.ZonedDateTime.from('2027-03-01T09:00[Europe/Berlin]');
  const day = zoned.toPlainDate();
  const integers = [Int8Array, Uint8Array, Uint8ClampedArray, Int16Array, Uint16Array, Int32Array, Uint32Array];
  const steps = {
    row: { id: 7n, name: 'Ada', paidUntil: new Date('2027-02-01') },
    collections: [new Map([['a', 1]]), new Map([[1, new Set([2n])]])],
    bytes: [Buffer.from('hi'), new Uint8Array([1]).buffer],
    numbers: [...integers, Float16Array, Float32Array, Float64Array, BigInt64Array, BigUint64Array].map((list) => new list(1)),
    times: [zoned, zoned.toInstant(), Temporal.Duration.from('P1M'), zoned.toPlainTime(), zoned.toPlainDateTime()],
    days: [day, day.toPlainYearMonth(), day.toPlainMonthDay()],
  };
  const w = await Workflow.create();
  await w.start(async (ctx) => {
    for (const [name, value] of Object.entries(steps)) await ctx.step(name, () => value);
    await ctx.save(new Date(0));
  });
  await w.finish();
  const { values } = await w.f.storage.saved(w.id, { of: 'steps' });
  await w.f.close();
  expect(Object.fromEntries(values.map(({ name, text }) => [name, text]))).toEqual(golden['kept types']);
  const read = Object.keys(steps).map((name) => savedValue(golden['kept types']![`step:${name}`]));
  expect(describeValue(read)).toBe(describeValue(Object.values(steps)));
});

it('stores concurrent waits exactly as golden.json has it', async () => {
  const w = await Workflow.create();
  await w.start(async (ctx) => {
    await ctx.race([ctx.waitForSignal('approve'), ctx.waitForSignal('reject')]);
    await Promise.all([ctx.sleep('rest', HOUR), ctx.sleep('expiry', 2 * HOUR)]);
  });
  await w.play(['reject']);
  const { values } = await w.f.storage.saved(w.id, { of: 'steps' });
  await w.f.close();
  expect({
    ...Object.fromEntries(values.map(({ name, text }) => [name, text])),
    [RESERVED.busy]: busyMark.text({ outcomes: 2, ms: 1000, at: 1893456000000 }),
    [RESERVED.snoozes]: snoozeStreak.text(3, { starts: 7 }),
  }).toEqual(golden['concurrent waits']);
});

it('stores the result of a clean-up exactly as golden.json has it', async () => {
  const w = await Workflow.create();
  const { queue, storage, registry } = w.f;
  registry.register('child', (_, ctx) => ctx.waitForSignal('packed'), { onCancel: () => ({ shipped: true }) });
  await w.start(() => null, {}, { children: [{ type: 'child', id: 'parcel' }] });
  await until(async () => (await w.f.record('parcel')).waitsFor === 'signal', 'the wait');
  await queue.cancel('parcel');
  await until(async () => (await w.f.record(w.id)).state === 'done', 'the parent');
  const [value] = (await storage.saved('parcel', { of: 'steps', prefix: 'orchd:cleanup-' })).values;
  const [signal] = await storage.signals(w.id);
  await w.f.close();
  expect({ [value!.name]: value!.text, [`${signal!.name} ${signal!.key}`]: signal!.text }).toEqual(golden.cleanUpResult);
});

it('stores a retry from a step exactly as golden.json has it', async () => {
  const w = await Workflow.create();
  const { queue, storage } = w.f;
  await w.start((ctx) => ctx.step('a', w.work('a')).then(() => ctx.step('b', w.work('b', 1))), { steps: { maxAttempts: 1 } });
  await w.finish();
  w.handler = (ctx) => ctx.cursor();
  await queue.retry(w.id, { from: 'a' });
  await queue.waitFor(w.id);
  const values = (await storage.saved(w.id, { of: 'steps' })).values.map(({ name, text, note }) =>
    note ? [name, text, note] : [name, text],
  );
  const signals = (await storage.signals(w.id, {})).map(({ name, text }) => [name, text]);
  await w.f.close();
  expect([...values, ...signals]).toEqual(golden['retry from a step']);
});

it('reads and writes the values of version 0.5.0', () => {
  const meta = golden['0.5.0']!;
  expect(meta[RESERVED.remove]).toBe('');
  expect(invalidStreak.read(meta[RESERVED.invalid])).toEqual({ count: 2, starts: 3, epoch: 7 });
  expect(invalidStreak.text(2, { starts: 3, epoch: 7 })).toBe(meta[RESERVED.invalid]);
  expect(refusalStreak.read(meta[RESERVED.refusals])).toEqual({ count: 4, releases: 3, digest: 'digest' });
  expect(awaitedMark.of({ meta })).toEqual({ removedWhen: ['done'], waiter: { token: 'tag-1', keepMs: 30_000 } });
  expect(awaitedMark.text(awaitedMark.of({ meta })!)).toBe(meta['orchd:awaited']);
  expect(awaitedMark.of({ meta: golden['0.4.0'] })).toEqual({ removedWhen: ['done', 'dead'] });
});

it.each([null, '', 'two words\nand a line'])('keeps the error %j of a child', (error) => {
  expect(seenChild.read(seenChild.text({ state: 'dead', error }))).toEqual({ state: 'dead', error });
});

it.each([
  [{ epoch: 5, starts: 1 }, '5 100', true],
  [{ epoch: 6, starts: 1 }, '5 100', false],
  [{ failedAt: 99, starts: 1 }, '5 100', true],
  [{ failedAt: 101, starts: 1 }, '5 100', false],
  [{ epoch: 5, starts: 3 }, undefined, true],
  [{ epoch: 9, starts: 3 }, undefined, false],
])('decides from %j and the mark %j whether there was a retry', (then, mark, expected) => {
  expect(wasRetriedSince(then, { epoch: 9, starts: 3, releases: 0 }, mark)).toBe(expected);
});

it('reads and writes the log line of a retry exactly as golden.json has it', () => {
  const [step, message, at] = ['charge "EU"', 'declined:\ntry later', Date.UTC(2030, 0)];
  const line = golden.log!.retry;
  expect(retryLine(3, step, { failed: 1, maxAttempts: 2, error: { name: 'Error', message }, failedAt: at })).toBe(line);
  expect(readRetryLine(3, line)).toEqual({ step, error: message, at });
  expect(readRetryLine(4, line)).toBeUndefined();
});

it('masks only the steps, cursors and signal waits of golden.json', () => {
  const signals = ['orchd:wait', 'orchd:no-retry', 'orchd:retry-from'];
  const stored = [...Object.entries(golden.workflow!), ...(golden['retry from a step'] as unknown as [string, string][])];
  const changed = stored.filter(
    ([name, text]) =>
      maskUserData(signals.includes(name) ? 'signal' : 'value', name, text, (json, kind) => (kind === 'own' ? json : '?')) !== text,
  );
  expect(changed.map(([name]) => name.split('#')[0])).toEqual(['cursor:cursor', 'signal:returned', 'step', 'step:charge', 'step:a']);
});

it('stores a stopped run exactly as golden.json has it, and does not redact it', () => {
  const { key, text } = stoppedRunValue({ runAt: 4000, startedAt: 5000, attempts: 1, starts: 12 } as never, 'outage', 250.5, 'web-1:7');
  expect({ key, text: maskUserData('value', key, text, (json, kind) => (kind === 'own' ? json : 'masked')) }).toEqual(
    golden['stopped run'],
  );
});

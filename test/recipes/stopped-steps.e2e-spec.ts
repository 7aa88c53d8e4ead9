// The manual's advice on steps that a timeout, a cancellation or a shutdown interrupts.
import { afterEach, describe, expect, it } from '@jest/globals';
import { createInterface } from 'node:readline';
import { PassThrough } from 'node:stream';
import * as orchd from 'orchd';
import { createTestQueue, type TestQueue, type TestQueueOptions } from 'orchd/testing';
import { Guide } from '../harness/guide.js';
import { eventually, ServiceFixture } from '../harness/index.js';

type Recipe<Input> = (ctx: orchd.WorkflowContext, input: Input) => Promise<string>;

const guide = new Guide('guides/steps.md');
const log = { debug: () => undefined, warn: () => undefined, error: () => undefined };
const services = new ServiceFixture();

describe('a stream that closes without an error when it is aborted', () => {
  let queue: TestQueue;
  let calls = 0;
  afterEach(() => {
    calls = 0;
    return queue.close();
  });

  /** The first call stalls after half of its answer. */
  function askModel(_prompt: string, signal: AbortSignal): AsyncIterable<string> {
    const input = new PassThrough();
    input.write('One, \n');
    if (calls++ > 0) input.end('two\n');
    return createInterface({ input, signal });
  }

  async function start(handlers: TestQueueOptions['handlers']): Promise<string> {
    queue = await createTestQueue({ handlers, log });
    const { id } = await queue.enqueue({ type: 'ask' });
    await eventually('the first call', () => calls === 1);
    return id;
  }

  it("is read again after the step's timeout", async () => {
    const { summarize } = await guide.section('Reading a stream').block<{ summarize: Recipe<string> }>(0, {}, { askModel });
    const id = await start([orchd.defineJob('ask').handler((_job, ctx) => summarize(ctx, 'Count'))]);
    queue.clock.advance(20_000);
    expect(await queue.runToCompletion(id)).toMatchObject({ state: 'done', result: 'One, two' });
  });

  it('fails the step around streamAnswer after a cancellation', async () => {
    const { name, text } = new Guide('../examples/chat/src/answer-stream.ts');
    const { streamAnswer } = await new Guide(name, `\`\`\`ts\n${text}\`\`\``).block<{ streamAnswer: Recipe<AsyncIterable<string>> }>(0, {});
    let seen: unknown;
    const ask = orchd.defineJob('ask').handler(
      (_job, ctx) => {
        const { signal } = ctx;
        return ctx.step('answer', () => streamAnswer(ctx, askModel('Count', signal)));
      },
      { onCancel: async (_job, ctx) => (seen = [await ctx.stepValue('answer')]) },
    );
    const id = await start([ask]);
    // Once the text is in the cursor, no further save can report the cancellation.
    await eventually('the cursor', async () => (await queue.saved(id, { of: 'steps', name: 'cursor' })).values.length > 0);
    await queue.cancel(id);
    expect(await queue.runToCompletion(id)).toMatchObject({ state: 'cancelled' });
    expect(seen).toEqual([undefined]);
  });
});

it('a workflow stops between two steps in a shutdown, and continues without a repeat or a failed attempt', async () => {
  const dataDir = services.folder();
  async function open(translate: (chapter: string) => unknown): Promise<orchd.Queue> {
    const { handler } = await guide.section('Stopping between steps').block<{ handler: never }>(0, { orchd }, { translate });
    return orchd.createQueue({ storage: 'wal', dataDir, handlers: [handler], log });
  }
  const calls: string[] = [];
  let finish!: () => void;
  const finished = new Promise<void>((resolve) => (finish = resolve));
  const old = await open((chapter) => {
    calls.push(`old ${chapter}`);
    return finished;
  });
  const { id } = await old.enqueue({ type: 'book.translate', payload: ['1', '2', '3'], maxAttempts: 1 });
  await eventually('the first step', () => calls.length > 0);
  const closed = old.close();
  finish();
  await closed;

  const next = await open((chapter) => calls.push(`next ${chapter}`));
  try {
    await next.untilEmpty();
    expect(await next.get(id)).toMatchObject({ state: 'done' });
    expect(calls).toEqual(['old 1', 'next 2', 'next 3']);
  } finally {
    await next.close();
  }
});

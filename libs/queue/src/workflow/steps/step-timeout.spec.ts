import { AsyncResource } from 'node:async_hooks';
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import { connect, createServer as createTcpServer, type AddressInfo, type Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { PassThrough } from 'node:stream';
import type { StepAttempt, WorkflowContext } from '../../handler/durable-context.js';
import { createQueue } from '../../standalone/create-queue.js';
import { latch, Workflow } from '../workflow.fixture.js';
import { turns, until } from '../../worker-pool/pool.fixture.js';

const TIMED = { timeoutMs: 1000, maxAttempts: 2 };
const isAborted = (signal: AbortSignal): boolean => signal.aborted;
const isAbortedInCallback = AsyncResource.bind(isAborted);

let w: Workflow;
beforeEach(async () => {
  w = await Workflow.create();
});
afterEach(() => w.f.close());

/** The first call stalls until a later turn of the event loop than the abort. */
async function stall(signal: AbortSignal): Promise<void> {
  if (w.ran.push('call') === 1) await once(signal, 'abort').then(() => turns());
}

/** The first call stalls after half of its lines. */
async function readLines(signal: AbortSignal): Promise<string> {
  const input = new PassThrough();
  input.write('half\n');
  if (w.ran.push('call') > 1) input.end('whole\n');
  let last = '';
  for await (last of createInterface({ input, signal }));
  return last;
}

async function resultAfterTimeout(run: (step: StepAttempt, ctx: WorkflowContext) => unknown): Promise<unknown> {
  await w.start((ctx) => ctx.step('read', (step) => run(step, ctx), TIMED));
  await until(() => w.ran.includes('call'), 'the first call');
  await turns();
  w.f.clock.advance(TIMED.timeoutMs);
  return (await w.finish()).result;
}

describe.each<[string, (signal: AbortSignal) => Promise<string>]>([
  ['a stream that closes without an error', readLines],
  ['a stream with a derived signal', (signal) => readLines(AbortSignal.any([signal]))],
  ['a loop that checks its signal', (signal) => stall(signal).then(() => (isAborted(signal) ? 'half' : 'whole'))],
  ['a check without its async context', (signal) => stall(signal).then(() => (isAbortedInCallback(signal) ? 'half' : 'whole'))],
  [
    'a loop that catches the abort',
    (signal) =>
      stall(signal)
        .then(() => signal.throwIfAborted())
        .then(
          () => 'whole',
          () => 'half',
        ),
  ],
])('a timeout that cuts short %s', (_, read) => {
  it('fails the attempt of the step', async () => {
    expect(await resultAfterTimeout(({ signal }) => read(signal))).toBe('whole');
    expect((await w.f.record(w.id)).log[0]).toMatch(/'read' failed, attempt 1 of 2: TimeoutError/);
    expect(w.warnings(/incomplete/)).toEqual([]);
  });

  it('fails an inner step, and the step that catches its error', async () => {
    const fallBack = () => turns().then(() => 'fallback');
    expect(await resultAfterTimeout(({ signal }, ctx) => ctx.step('inner', () => read(signal)).catch(fallBack))).toBe('whole');
  });

  it('starts no inner step with half of the value', async () => {
    expect(await resultAfterTimeout(({ signal }, ctx) => read(signal).then((text) => ctx.step('store', w.work(text))))).toBe('whole');
    expect(w.ran).not.toContain('half');
  });
});

it('saves a late payment that has used its signal only before the timeout', async () => {
  const pay = ({ signal }: StepAttempt): Promise<string> => {
    signal.throwIfAborted();
    // A client can leave such a listener behind after its request has finished.
    signal.addEventListener('abort', () => isAborted(signal));
    return stall(signal).then(() => 'paid');
  };
  expect([await resultAfterTimeout(pay), w.ran]).toEqual(['paid', ['call']]);
  expect(w.warnings(/'read' returned after its timeout/)).toHaveLength(1);
});

it('saves a step without a signal that returns in the turn of its timeout', async () => {
  const pay = () => new Promise((resolve) => w.ran.push('call') && w.f.clock.setTimer(TIMED.timeoutMs + 1, () => resolve('paid')));
  await w.start((ctx) => ctx.step('pay', pay, TIMED));
  await until(() => w.ran.length > 0, 'the payment');
  w.f.clock.advance(TIMED.timeoutMs + 1);
  expect([(await w.finish()).result, w.ran]).toEqual(['paid', ['call']]);
});

it('saves a late inner payment next to an inner step that was cut short', async () => {
  const checked = latch();
  const check = (signal: AbortSignal) => stall(signal).then(() => (isAborted(signal) ? 'half' : 'whole'));
  const pay = () => checked.promise.then(() => turns()).then(w.work('pay'));
  const result = await resultAfterTimeout(({ signal }, ctx) =>
    Promise.all([ctx.step('pay', pay), ctx.step('poll', () => check(signal).finally(checked.open))]),
  );
  expect([result, w.ran]).toEqual([
    ['pay', 'whole'],
    ['call', 'pay', 'call'],
  ]);
});

it('reads a response of fetch again if the step swallows its abort', async () => {
  let requests = 0;
  const server = createServer((_, response: ServerResponse) => (requests++ === 0 ? response.write('half') : response.end('whole')));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const download = async ({ signal }: StepAttempt): Promise<string> => {
    let text = '';
    const { body } = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, { signal });
    try {
      for await (const piece of body!.pipeThrough(new TextDecoderStream())) if (w.ran.push('call')) text += piece;
    } catch {
      // The clients of language models treat an abort as the end of the stream.
    }
    return text;
  };
  try {
    expect(await resultAfterTimeout(download)).toBe('whole');
  } finally {
    server.closeAllConnections();
    await once(server.close(), 'close');
  }
});

it('saves a payment whose reply has arrived while the event loop was blocked past the timeout', async () => {
  const server = createTcpServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [[provider]] = (await Promise.all([once(server, 'connection'), once(client, 'connect')])) as [[Socket], unknown];
  const pay = async ({ signal }: StepAttempt): Promise<void> => {
    signal.throwIfAborted();
    // Timers run next after an immediate, so the timeout is due before the socket is polled.
    setImmediate(() => {
      provider.write('paid');
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60);
    });
    await once(client, 'data');
  };
  const queue = await createQueue({
    storage: 'memory',
    handlers: { order: (_, ctx) => ctx.step('pay', pay, { timeoutMs: 50, maxAttempts: 1 }) },
  });
  try {
    expect(await queue.waitFor((await queue.enqueue({ type: 'order' })).id)).toMatchObject({ state: 'done' });
  } finally {
    for (const socket of [client, provider]) socket.destroy();
    await Promise.all([queue.close(), once(server.close(), 'close')]);
  }
});

// Runs a generated program as a handler. It is plain JavaScript, because threads load it too.
import { once } from 'node:events';
import { BroadcastChannel } from 'node:worker_threads';

const WAIT_MS = 30;
const RETURN = Symbol('return');
/** Marks an error as a `DiscardJob`, so that each thread need not load the whole package. */
const DISCARD = { [Symbol.for('orchd.verdict')]: { verb: 'discard', isDeliberate: true } };
const INTERRUPTIONS = ['JobSuspended', 'DeliveryEnded', 'OrchdError'];

/** `world(event)` records an event, and resolves with the answer of the outside world. */
export function interpreter(worldOf) {
  const within = (run) => async (job, ctx) => {
    const world = worldOf(job);
    return run(job, ctx, (kind, id, value) => world({ epoch: ctx.epoch, kind, id, value }));
  };
  return { handle: within(handle), onCancel: within(onCancel) };
}

function step(ctx, report, id, options) {
  const work = async ({ attempt, signal }) => {
    if (!(await report('started', id, attempt))) throw new Error(`${id} failed`);
    signal.throwIfAborted();
    void report('succeeded', id);
    return id;
  };
  return ctx.step(id, work, options);
}

async function handle({ payload, queue }, ctx, report) {
  const { body, hasAttempts, undo, name = 'main', childQueue = `${queue}-children` } = payload;
  const child = (id, row, mode) => ({
    type: 'child',
    queue: childQueue,
    payload: { name: `${name}/${id}/${row}`, row, mode },
    maxAttempts: 1,
    delayMs: mode === 'slow' ? 1e9 : 0,
  });
  const { isOldCode, passed } = await report('entered');
  let isInterrupted = false;
  let hasExited = false;

  const statements = {
    // The time that is left until a deadline is negative in later deliveries.
    step: ({ id, mode }) =>
      step(ctx, report, id, mode === 'deadline' && hasAttempts ? { timeoutMs: passed.includes(id) ? -1 : 1e9 } : undefined),
    sleep: ({ id }) => ctx.sleep(id, WAIT_MS),
    once: ({ id }) => (passed.includes(id) ? undefined : ctx.sleep(id, WAIT_MS)),
    io: ({ id }) => report('io', id),
    async read({ id, mode }) {
      if (!(await report('read', id, mode))) throw new Error(`${id} failed`);
    },
    check({ id, mode }) {
      if (mode === 'discard') throw Object.assign(new Error(`${id} failed`), DISCARD);
      ctx.shutdown?.throwIfAborted();
    },
    signal: ({ id, mode }) => ctx.waitForSignal(id, mode === 'never' ? { timeoutMs: WAIT_MS } : {}),
    async version({ id, version }) {
      const answer = await ctx.version(version);
      if (answer >= version) await step(ctx, report, `${id}-new`);
      return answer;
    },
    async children({ id, mode, read }) {
      const requests = [child(id, 0, mode), child(id, 1, mode)];
      const children = ctx.children(id, requests, ['slow', 'busy'].includes(mode) ? { timeoutMs: WAIT_MS } : {});
      if (read === 'results') return children.results();
      const states = [];
      for await (const { state } of await children) states.push(state);
      return states;
    },
    async fanOut({ id, rows }) {
      async function* source() {
        for (let row = 0; row < rows + 2; row++) {
          if (row === rows && !(await report('source', id))) throw new Error(`${id} failed`);
          yield child(id, row, 'ok');
        }
      }
      return (await ctx.children(id, source()).results()).length;
    },
    async try({ blocks: [tried, caught], exit }) {
      try {
        return await runBlock(tried);
      } catch (error) {
        if (error === RETURN) throw error;
        await runBlock(caught);
        if (exit !== 'continue') throw { return: RETURN, rethrow: error, throw: new Error('given up') }[exit];
        return 'caught';
      }
    },
    all: ({ blocks }) => Promise.all(blocks.map(runBlock)),
    limited({ blocks }) {
      let last;
      return Promise.all(blocks.map((block) => (last = Promise.allSettled([last]).then(() => runBlock(block)))));
    },
    race: ({ blocks }) => Promise.race(blocks.map(runBlock)),
    any: ({ blocks }) => Promise.any(blocks.map(runBlock)),
    allSettled: async ({ blocks }) => (await Promise.allSettled(blocks.map(runBlock))).map(({ value }) => value ?? 'rejected'),
  };

  async function runBlock(block) {
    const values = [];
    for (const statement of block) {
      const { id, kind } = statement;
      if (kind === 'version' && isOldCode) continue;
      const note = (event, value) => isInterrupted || hasExited || ctx.signal.aborted || void report(event, id, value);
      try {
        note('called');
        values.push((await statements[kind](statement)) ?? id);
        note('received', JSON.stringify(values.at(-1)));
      } catch (error) {
        isInterrupted ||= INTERRUPTIONS.includes(error.name) && error.code !== 'invalid_argument';
        note('caught', error === RETURN ? 'return' : error.message);
        throw error;
      }
    }
    return values;
  }

  try {
    const result = await runBlock(body).catch((error) => (error === RETURN ? 'returned early' : Promise.reject(error)));
    if (!isInterrupted) void report('returned');
    return result;
  } catch (error) {
    if (undo === 'catch') await step(ctx, report, 'undo');
    throw error;
  } finally {
    hasExited = true;
  }
}

async function onCancel({ payload }, ctx, report) {
  const { succeeded } = await report('cleaning');
  for (const id of succeeded) void report('stepValue', id, await ctx.stepValue(id));
  if (payload.undo && !(await report('read', 'before-undo', 'first'))) throw new Error('the read of the clean-up failed');
  if (payload.hasUndoAlert) await step(ctx, report, 'undo-first');
  await step(ctx, report, 'undo').catch(async (error) => {
    if (payload.hasUndoAlert) await step(ctx, report, 'undo-alert');
    throw error;
  });
  await ctx.sleep('after-undo', WAIT_MS);
  await report('cleaned');
}

/** In a thread, the world is at the other end of a channel that has the name of the job's queue. */
let channel;
let requests = 0;

const inThread = interpreter(({ queue }) => async (event) => {
  channel ??= new BroadcastChannel(queue);
  const replyTo = `${queue} ${event.epoch} ${++requests}`;
  const replies = new BroadcastChannel(replyTo);
  channel.postMessage({ event, replyTo });
  const [{ data }] = await once(replies, 'message');
  replies.close();
  return data.answer;
});

export default { handle: inThread.handle, options: import.meta.url.endsWith('?onCancel') ? { onCancel: inThread.onCancel } : {} };

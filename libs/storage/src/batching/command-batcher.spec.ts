import { CommandBatcher, ConcurrencyLimiter, type BatcherOptions } from './command-batcher.js';

const MAX_WEIGHT = 128;

interface Call {
  readonly ops: readonly number[];
  end(error?: Error): void;
}

/** Batchers of numbers, whose calls are completed by the test. */
class Calls {
  readonly sent: Call[] = [];
  maxInFlight = 2;
  readonly #limiter = new ConcurrencyLimiter(() => this.maxInFlight);
  readonly batcher = this.makeBatcher();

  makeBatcher(options: Partial<BatcherOptions<number, string>> = {}): CommandBatcher<number, string> {
    return new CommandBatcher({
      limiter: this.#limiter,
      limit: MAX_WEIGHT,
      weigh: (op) => op,
      send: (ops) =>
        new Promise((resolve, reject) => {
          this.sent.push({ ops, end: (error) => (error ? reject(error) : resolve(ops.map(String))) });
        }),
      ...options,
    });
  }
}

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe('CommandBatcher', () => {
  it('sends the operations of one turn as one call, in order, and resolves each', async () => {
    const { batcher, sent } = new Calls();
    const replies = [1, 2, 3].map((op) => batcher.push(op));
    await Promise.resolve();
    expect(sent).toHaveLength(0);
    await turn();
    expect(sent.map(({ ops }) => ops)).toEqual([[1, 2, 3]]);
    sent[0]!.end();
    expect(await Promise.all(replies)).toEqual(['1', '2', '3']);
  });

  it('keeps collecting after an operation that was alone', async () => {
    const { batcher, sent } = new Calls();
    void batcher.push(1);
    await turn();
    sent[0]!.end();
    await batcher.idle();
    for (const op of [2, 3]) void batcher.push(op);
    await turn();
    expect(sent.map(({ ops }) => ops)).toEqual([[1], [2, 3]]);
  });

  it('sends the operations of a sequential caller at once if it is eager, and collects them again after a burst', async () => {
    const calls = new Calls();
    const { sent } = calls;
    const batcher = calls.makeBatcher({ isEager: true });
    void batcher.push(1);
    await turn();
    sent[0]!.end();
    await batcher.idle();
    for (const op of [2, 3, 4]) void batcher.push(op);
    expect(sent.map(({ ops }) => ops)).toEqual([[1], [2]]);
    await turn();
    for (const call of sent.slice(1)) call.end();
    await batcher.idle();
    for (const op of [1, 2]) void batcher.push(op);
    await turn();
    expect(sent.map(({ ops }) => ops)).toEqual([[1], [2], [3, 4], [1, 2]]);
  });

  it('splits many operations into two calls, so that one reply is read while the other call runs', async () => {
    const { batcher, sent } = new Calls();
    for (let op = 1; op <= 9; op++) void batcher.push(op);
    await turn();
    expect(sent.map(({ ops }) => ops)).toEqual([
      [1, 2, 3, 4, 5],
      [6, 7, 8, 9],
    ]);
    void batcher.push(10);
    sent[0]!.end();
    await turn();
    expect(sent[2]!.ops).toEqual([10]);
  });

  it('sends many operations as one call if more than two calls may be in flight', async () => {
    const calls = new Calls();
    calls.maxInFlight = 6;
    for (let op = 1; op <= 9; op++) void calls.batcher.push(op);
    await turn();
    expect(calls.sent.map(({ ops }) => ops)).toEqual([[1, 2, 3, 4, 5, 6, 7, 8, 9]]);
  });

  it('keeps at most two calls in flight, and combines later operations into the next', async () => {
    const { batcher, sent } = new Calls();
    for (const op of [1, 2, 3, 4]) {
      void batcher.push(op);
      await turn();
    }
    expect(sent.map(({ ops }) => ops)).toEqual([[1], [2]]);
    sent[0]!.end();
    await turn();
    expect(sent.map(({ ops }) => ops)).toEqual([[1], [2], [3, 4]]);
  });

  it('shares the limit on calls in flight with other batchers, first come, first served', async () => {
    const calls = new Calls();
    const { batcher, sent } = calls;
    const other = calls.makeBatcher();
    for (const op of [1, 2, 3]) {
      void batcher.push(op);
      await turn();
    }
    void other.push(4);
    await turn();
    void batcher.push(5);
    await turn();
    expect(sent.map(({ ops }) => ops)).toEqual([[1], [2]]);
    sent[0]!.end();
    sent[1]!.end();
    await turn();
    expect(sent.map(({ ops }) => ops)).toEqual([[1], [2], [3, 5], [4]]);
  });

  it('sends pending operations before a caller receives its reply', async () => {
    const { batcher, sent } = new Calls();
    const sentBefore = batcher.push(1).then(() => sent.length);
    for (const op of [2, 3]) {
      await turn();
      void batcher.push(op);
    }
    await turn();
    sent[0]!.end();
    expect(await sentBefore).toBe(3);
  });

  it('allows more calls in flight if the limiter does', async () => {
    const calls = new Calls();
    calls.maxInFlight = 6;
    for (let op = 1; op <= 7; op++) {
      void calls.batcher.push(op);
      await turn();
    }
    expect(calls.sent).toHaveLength(6);
  });

  it('fills a call up to its weight limit, and sends a heavier operation alone', async () => {
    const { batcher, sent } = new Calls();
    const half = MAX_WEIGHT / 2;
    for (const op of [half, half, 1, 10 * MAX_WEIGHT, 2]) void batcher.push(op);
    await turn();
    sent[0]!.end();
    sent[1]!.end();
    await turn();
    sent[2]!.end();
    await turn();
    expect(sent.map(({ ops }) => ops)).toEqual([[half, half], [1], [10 * MAX_WEIGHT], [2]]);
  });

  it('rejects every operation of a failed call, and continues', async () => {
    const { batcher, sent } = new Calls();
    const lost = [batcher.push(1), batcher.push(2)].map((reply) => reply.catch((error: Error) => error.message));
    await turn();
    sent[0]!.end(new Error('lost'));
    expect(await Promise.all(lost)).toEqual(['lost', 'lost']);
    const next = batcher.push(3);
    await turn();
    sent[1]!.end();
    expect(await next).toBe('3');
  });

  it('rejects only the operation whose reply is an error', async () => {
    const batcher = new CommandBatcher<number, string>({ limit: 2, send: async () => [new Error('conflict'), 'stored'] });
    const replies = [batcher.push(1), batcher.push(2)].map((reply) => reply.catch((error: Error) => `failed: ${error.message}`));
    expect(await Promise.all(replies)).toEqual(['failed: conflict', 'stored']);
  });

  it('sends one call at a time by default, and operations with the same key in separate calls, in order', async () => {
    const calls = new Calls();
    const batcher = calls.makeBatcher({ limiter: undefined, weigh: undefined, limit: 4, keyOf: (op) => String(op % 10) });
    for (const op of [1, 11, 21, 2, 31, 3]) void batcher.push(op);
    for (let call = 0; call < 4; call++) {
      await turn();
      expect(calls.sent).toHaveLength(call + 1);
      calls.sent[call]!.end();
    }
    await batcher.idle();
    expect(calls.sent.map(({ ops }) => ops)).toEqual([[1, 2], [11, 3], [21], [31]]);
  });

  it('rejects new operations while one has waited too long to be sent, and accepts them again afterwards', async () => {
    const calls = new Calls();
    const batcher = calls.makeBatcher({ busy: { afterMs: 0, message: 'too many' } });
    for (let op = 1; op <= 3; op++) {
      void batcher.push(op);
      await turn();
    }
    await expect(batcher.push(4)).rejects.toMatchObject({ code: 'storage_busy' });
    calls.sent[0]!.end();
    await turn();
    const taken = batcher.push(5);
    for (const call of calls.sent) call.end();
    await turn();
    calls.sent.at(-1)!.end();
    expect(await taken).toBe('5');
  });

  it('is idle when every operation has its reply', async () => {
    const { batcher, sent } = new Calls();
    await batcher.idle();
    const reply = batcher.push(1);
    let idle = false;
    const waiting = batcher.idle().then(() => (idle = true));
    await turn();
    expect(idle).toBe(false);
    sent[0]!.end();
    await Promise.all([reply, waiting]);
    expect(idle).toBe(true);
  });
});

describe('a postponed op', () => {
  const isPostponed = (reply?: number) => !reply;

  it('stays ahead of later ops with one batch at a time', async () => {
    const sent: (readonly number[])[] = [];
    const send = (ops: readonly number[]) => turn().then(() => [sent.push(ops) && ops[0]]);
    const batcher = new CommandBatcher({ send, limit: 2, isPostponed });
    const replies = Promise.all([1, 2, 3, 4].map((op) => batcher.push(op)));
    await batcher.idle();
    expect(sent).toEqual([[1, 2], [2, 3], [3, 4], [4]]);
    expect(await replies).toEqual([1, 2, 3, 4]);
  });

  it.each([false, true])('is not starved by later ops that the server prefers (ordered: %s)', async (isOrdered) => {
    const ran: number[] = [];
    const send = async (ops: readonly number[]) => {
      await turn();
      ran.push(ops.at(-1)!);
      return ops.map((op) => (op === ops.at(-1) ? op : undefined));
    };
    const batcher = new CommandBatcher({ send, limit: 100, isOrdered, isPostponed });
    let next = 2;
    const pushRest = async () => {
      while (next < 100) await batcher.push(next++);
    };
    await Promise.all([batcher.push(1), pushRest(), pushRest(), pushRest()]);
    expect(ran.slice(0, 4)).toEqual([4, 3, 2, 1]);
  });

  /** Two batches are in flight. The reply to the first has room for one op, and `second` answers the one that follows it. */
  async function sendInOrder(second: () => undefined[]) {
    const ran: number[] = [];
    const send = async (ops: readonly number[], follows: boolean) => {
      await turn();
      if (!follows) return [ran.push(ops[0]!) && ops[0]];
      await turn();
      return second();
    };
    const limiter = new ConcurrencyLimiter(
      () => 2,
      () => false,
    );
    const batcher = new CommandBatcher({ send, limiter, limit: 2, isOrdered: true, isPostponed });
    const outcomes = Promise.allSettled([1, 2, 3, 4, 5, 6].map((op) => batcher.push(op)));
    await batcher.idle();
    return { ran, statuses: (await outcomes).map(({ status }) => status) };
  }

  it('stays ahead of the batch that followed it, if it is ordered', async () => {
    expect(await sendInOrder(() => [])).toEqual({ ran: [1, 2, 3, 4, 5, 6], statuses: Array(6).fill('fulfilled') });
  });

  it('is sent again if the batch that followed it fails', async () => {
    let failures = 0;
    const { ran, statuses } = await sendInOrder(() => {
      if (failures++ === 0) throw new Error('down');
      return [];
    });
    expect(ran).toEqual([1, 2, 5, 6]);
    expect(statuses.slice(2, 4)).toEqual(['rejected', 'rejected']);
  });
});

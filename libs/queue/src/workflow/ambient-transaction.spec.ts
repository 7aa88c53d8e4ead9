// `test/storages/transactions.e2e-spec.ts` runs the libraries that are dev dependencies. The shapes below stand in for the others.
import { AsyncLocalStorage } from 'node:async_hooks';
import { jest } from '@jest/globals';
import { inCleanContext } from '@orchd/storage/internal';
import type { WorkflowContext } from '../handler/durable-context.js';
import type { Job } from '../job/job.js';
import { PoolFixture, until } from '../worker-pool/pool.fixture.js';
import type { WorkerPoolOptions } from '../worker-pool/pool-options.js';
import { assertStepOutsideTransaction } from './ambient-transaction.js';

const current = new AsyncLocalStorage<unknown>();
const method = (): void => undefined;
const client = (status: string): object => ({ escapeLiteral: method, getTransactionStatus: () => status });
const OPEN = client('T');

function isRejected(store: unknown): boolean {
  try {
    current.run(store, assertStepOutsideTransaction, 'a');
    return false;
  } catch {
    return true;
  }
}

describe('the search for a transaction', () => {
  it("can read Node's context frame", () => {
    expect(isRejected(OPEN)).toBe(true);
    expect(new AsyncLocalStorage().run(OPEN, isRejected, 'another store')).toBe(true);
  });

  it('looks two levels into objects and maps, but not into arrays or large collections', () => {
    const many = Array.from({ length: 101 }, (_, i) => [i, OPEN] as const);
    expect([{ [Symbol('tx')]: OPEN }, { values: new Map([['tx', OPEN]]) }].map(isRejected)).toEqual([true, true]);
    const unsearched = [{ a: { b: { c: OPEN } } }, { pool: [OPEN] }, new Map(many), Object.fromEntries(many)];
    expect(unsearched.filter(isRejected)).toEqual([]);
  });

  it.each<[string, (isOpen: boolean) => object]>([
    [
      'MikroORM',
      (isOpen) => ({
        getUnitOfWork: method,
        getTransactionContext: () => ({ selectFrom: method, isTransaction: true, isCommitted: !isOpen }),
      }),
    ],
    ['MongoDB', (isOpen) => ({ advanceClusterTime: method, inTransaction: () => isOpen })],
    [
      'Sequelize',
      (isOpen) => ({ prepareEnvironment: method, afterCommit: method, finished: isOpen ? undefined : 'commit', connection: OPEN }),
    ],
    ['pg-promise', (isOpen) => ({ txIf: method, ctx: { inTransaction: true, finish: isOpen ? undefined : new Date() } })],
    ['Postgres.js', (isOpen) => Object.assign(() => undefined, { unsafe: method }, isOpen && { savepoint: method })],
    ['Prisma', (isOpen) => ({ $queryRawUnsafe: method, ...(!isOpen && { $connect: method }) })],
  ])('recognizes only an open transaction of %s', (_, create) => {
    expect([true, false].map((isOpen) => isRejected({ tx: create(isOpen) }))).toEqual([true, false]);
  });

  it('follows the nested stores of typeorm-transactional, in which an inner call can suspend the transaction', () => {
    const store = (parent: unknown, ...entries: [string, unknown][]): object => ({ parent, values: new Map(entries) });
    const nested = store(store(store(undefined, ['default', OPEN])));
    expect([nested, store(nested, ['default', null])].map(isRejected)).toEqual([true, false]);
  });

  it("reads the active context of cls-hooked, except for a caller's", () => {
    const namespace = { active: Object.create({ transaction: OPEN }) as unknown };
    Object.assign(process, { namespaces: { destroyed: null, namespace } });
    try {
      expect([inCleanContext(() => isRejected(null)), isRejected(null)]).toEqual([false, true]);
    } finally {
      Reflect.deleteProperty(process, 'namespaces');
    }
  });

  it("calls none of the application's methods or getters, and accepts its data", () => {
    const called = jest.fn(() => true);
    const revoked = Proxy.revocable({}, {});
    revoked.revoke();
    const stores = [
      { inTransaction: called, getTransactionStatus: called, getTransactionContext: called, isCompleted: called },
      Object.defineProperty({}, 'relation', { get: called, enumerable: true }),
      new Proxy({}, { get: () => called }),
      new Proxy(method, { get: () => called, has: () => true }),
      revoked.proxy,
      { isTransaction: true, isTransactionActive: true },
    ];
    expect([...stores, ...stores.map((store) => ({ store }))].map(isRejected)).not.toContain(true);
    expect(called).not.toHaveBeenCalled();
  });
});

describe('a handler in an ambient transaction', () => {
  const transactional = <T>(work: () => T): T => current.run({ client: OPEN }, work);
  const write = jest.fn(() => 'written');
  let f: PoolFixture;
  afterEach(async () => {
    write.mockClear();
    await f.close();
  });

  async function finished(id: string): Promise<Job> {
    await until(async () => {
      const { state, finishedAt } = await f.record(id);
      if (state !== 'active') f.clock.advance(1);
      return finishedAt !== null;
    }, 'the job to finish');
    return (await f.queue.get(id))!;
  }

  async function run(handler: (ctx: WorkflowContext) => unknown, options?: WorkerPoolOptions): Promise<Job> {
    f = await PoolFixture.create(options);
    f.registry.register('main', (_, ctx) => handler(ctx));
    f.pool.start();
    return finished(await f.enqueue('main'));
  }

  it.each<[string, (ctx: WorkflowContext) => Promise<unknown>, (ctx: WorkflowContext) => Promise<unknown>]>([
    ['a step', (ctx) => transactional(() => ctx.step('a', write)), (ctx) => ctx.step('a', () => transactional(write))],
    [
      'a step with attempts whose error is caught',
      (ctx) => transactional(() => ctx.step('a', write, { maxAttempts: 3 }).catch(() => 'caught')),
      (ctx) => ctx.step('a', () => transactional(write), { maxAttempts: 3 }),
    ],
    [
      'an inner step',
      (ctx) => ctx.step('outer', () => transactional(() => ctx.step('a', write)), { maxAttempts: 3 }),
      (ctx) => ctx.step('outer', () => ctx.step('a', () => transactional(write)), { maxAttempts: 3 }),
    ],
  ])('is dead before %s runs, and resumes with a retry once it is corrected', async (_, wrong, corrected) => {
    let handler = wrong;
    const { id, state, error } = await run((ctx) => handler(ctx));
    expect(state).toBe('dead');
    expect(error?.message).toMatch(/ctx\.step\('a'\) was called inside a transaction.*Open the transaction inside the step/);
    expect(write).not.toHaveBeenCalled();

    handler = corrected;
    await f.queue.retry(id);
    expect(await finished(id)).toMatchObject({ state: 'done', result: 'written' });
  });

  it('is dead before ctx.save stores a cursor', async () => {
    let handler = (ctx: WorkflowContext): Promise<unknown> => transactional(() => ctx.save(1));
    const { id, state, error } = await run((ctx) => handler(ctx));
    expect([state, error?.message]).toEqual(['dead', expect.stringMatching(/ctx\.save was called inside a transaction.*after the commit/)]);

    handler = async (ctx) => (await ctx.cursor()) ?? 'no cursor';
    await f.queue.retry(id);
    expect((await finished(id)).result).toBe('no cursor');
  });

  it('is dead if middleware has opened the transaction', async () => {
    const job = await run((ctx) => ctx.step('a', write), { middleware: [(_job, _ctx, next) => transactional(next)] });
    expect([job.state, job.error?.message]).toEqual(['dead', expect.stringContaining('inside a transaction')]);
  });

  it('replays a step that is already saved', async () => {
    let deliveries = 0;
    const job = await run(async (ctx) => {
      const value = await (deliveries++ === 0 ? ctx.step('a', write) : transactional(() => ctx.step('a', write)));
      await ctx.sleep('nap', 1);
      return value;
    });
    expect([job.result, deliveries, write.mock.calls.length]).toEqual(['written', 2, 1]);
  });

  it('does not inherit the transaction of the code that starts the pool and enqueues', async () => {
    expect(await transactional(() => run((ctx) => ctx.step('a', write)))).toMatchObject({ state: 'done' });
  });
});

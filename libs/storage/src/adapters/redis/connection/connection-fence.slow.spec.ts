import { CALL_PAIRS, revision, SUBJECT } from '../../../outage/abandoned-calls.fixture.js';
import { add, all, eventually, useRedis } from '../adapter.fixture.js';
import { describeRedis } from '../redis-server.fixture.js';
import type { TcpProxy } from '../../../outage/tcp-proxy.fixture.js';

const OPTIONS = { commandTimeoutMs: 1000 };

describeRedis('a call that reaches Redis after its timeout', () => {
  const redis = useRedis();

  /** Makes the calls time out while the proxy holds them. Later connections work. */
  async function abandon(wire: TcpProxy, send: () => Promise<unknown>[]): Promise<void> {
    wire.hold(({ kind, text }) => kind === 'request' && text.includes(SUBJECT) && !wire.isHolding);
    await Promise.all(send().map((call) => expect(call).rejects.toMatchObject({ code: 'outcome_unknown' })));
  }

  it.each(CALL_PAIRS)('has no effect if it is $title', async ({ before, older, newer, hasNewerState }) => {
    const { adapter, wire } = await redis.space.opened(OPTIONS);
    await before(adapter);
    await abandon(wire, () => [older(adapter)]);
    await newer(adapter);
    await wire.deliver();
    expect(await hasNewerState(adapter)).toBe(true);
  });

  it('is stored if it is an ordinary enqueue, even in a batch with a debounce', async () => {
    const { adapter, wire } = await redis.space.opened(OPTIONS);
    await abandon(wire, () => [1, 2].flatMap((n) => [adapter.enqueue([revision(n)]), add(adapter, { queue: SUBJECT })]));
    await adapter.enqueue([revision(9)]);
    await wire.deliver();
    await eventually(async () => expect((await all(adapter)).map(({ payload }) => payload).sort()).toEqual(['9', '{}', '{}']));
  });

  it('does not affect the calls of other processes', async () => {
    const { adapter: other } = await redis.space.opened();
    const { adapter, wire } = await redis.space.opened(OPTIONS);
    await abandon(wire, () => [adapter.resume(SUBJECT)]);
    await adapter.resume(SUBJECT);
    await other.pause(SUBJECT);
    await wire.deliver();
    expect(await other.isPaused(SUBJECT)).toBe(true);
  });

  it('is fenced for a day, and only if its connection has carried a pause or a debounce', async () => {
    const { adapter, wire } = await redis.space.opened(OPTIONS);
    await abandon(wire, () => [add(adapter, { queue: SUBJECT })]);
    await add(adapter);
    expect(await redis.space.keys('abandoned')).toEqual([]);
    await wire.deliver();
    await redis.server.do('zadd', redis.space.key('abandoned'), Date.now() - 25 * 3_600_000, 'yesterday');
    await abandon(wire, () => [adapter.pause(SUBJECT)]);
    await add(adapter);
    expect(await redis.server.do('zrange', redis.space.key('abandoned'), 0, -1)).toEqual([expect.stringMatching(/^\w{12} \d+$/)]);
  });
});

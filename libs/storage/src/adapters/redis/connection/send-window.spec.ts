import { setImmediate as nextTurn } from 'node:timers/promises';
import { add, eventually, useRedis } from '../adapter.fixture.js';
import { describeRedis } from '../redis-server.fixture.js';
import { SendWindow } from './send-window.js';

const LARGE = 'x'.repeat(600_000);

describe('the send window', () => {
  let nowMs = 0;
  const create = (timeoutMs = 3000): SendWindow => new SendWindow({ monoMs: () => nowMs }, timeoutMs);

  async function carry(window: SendWindow, commands: number, ms: number, reply = Promise.resolve()): Promise<void> {
    const replies = Array.from({ length: commands }, () => window.track([LARGE], reply));
    nowMs += ms;
    await Promise.allSettled(replies);
  }

  /** Returns how many commands are sent until the window is full. */
  function fill(window: SendWindow, text = LARGE): number {
    let sent = 0;
    for (; !window.isFull && sent < 100; sent++) void window.track([text], new Promise(() => undefined));
    return sent;
  }

  it('starts with 512 KiB and one command, counted in bytes', () => {
    expect([LARGE, 'x'.repeat(100_000), '語'.repeat(100_000)].map((text) => fill(create(), text))).toEqual([1, 6, 2]);
  });

  it.each([
    ['grows to what the link has carried in the last second', { ms: 200, idleMs: 0, timeoutMs: 3000 }, 5],
    ['counts only one second of a longer transfer', { ms: 2500, idleMs: 0, timeoutMs: 30_000 }, 2],
    ['counts only a third of a short timeout', { ms: 250, idleMs: 0, timeoutMs: 300 }, 2],
    ['shrinks while the link is idle', { ms: 200, idleMs: 1000, timeoutMs: 3000 }, 1],
  ])('%s', async (_, { ms, idleMs, timeoutMs }, expected) => {
    const window = create(timeoutMs);
    await carry(window, 4, ms);
    nowMs += idleMs;
    expect(fill(window)).toBe(expected);
  });

  it('frees the bytes of failed commands, and does not count them as carried', async () => {
    const window = create();
    await carry(window, 4, 10, Promise.reject(new Error('lost')));
    expect(fill(window)).toBe(1);
  });
});

describeRedis('calls on a link of unknown speed', () => {
  const redis = useRedis();

  it.each([
    ['large enqueues one at a time', LARGE, 1],
    ['small enqueues without waiting for a reply', 'x', 6],
  ])('sends %s', async (_, text, expected) => {
    const { adapter, wire } = await redis.space.opened({ commandTimeoutMs: 60_000 });
    const { adapter: observer } = await redis.space.opened();
    // This loads the script for pauses while replies still arrive.
    await adapter.resume('marker');
    wire.hold(({ kind }) => kind === 'reply');
    const calls: Promise<unknown>[] = [];
    for (let i = 0; i < 6; i++) {
      calls.push(add(adapter, { payload: JSON.stringify(text) }));
      await nextTurn();
    }
    // A pause does not wait for the window. Once Redis has stored it, Redis has also run every enqueue that was sent.
    calls.push(adapter.pause('marker'));
    await eventually(async () => expect(await observer.queues()).toContainEqual(expect.objectContaining({ paused: true })));
    const { jobs } = await observer.list({ limit: 10 });
    await wire.deliver();
    await Promise.all(calls);
    expect(jobs).toHaveLength(expected);
    expect(await observer.counts()).toMatchObject({ ready: 6 });
  });
});

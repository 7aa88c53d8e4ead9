import { readFileSync } from 'node:fs';
import type { StorageAdapter } from '../../../contract/index.js';
import { eventually, useRedis } from '../adapter.fixture.js';
import { describeRedis } from '../redis-server.fixture.js';

const JOB = { queue: 'q', type: 't', payload: '1' };
const CLAIM = { queue: 'q', limit: 1, owner: 'spec', leaseMs: 60_000 };
const MANUAL_COMMANDS = /ACL SETUSER orchd .* (\+@all .*)/.exec(readFileSync('docs/storages/redis.md', 'utf8'))![1]!.split(' ');

async function listen(adapter: StorageAdapter): Promise<string[]> {
  const received: string[] = [];
  await adapter.onBroadcast('news', (text) => received.push(text));
  return received;
}

describeRedis('broadcasts on Redis', () => {
  const redis = useRedis();

  it('do not reach another prefix or another database', async () => {
    const { adapter } = await redis.space.opened();
    const received = await listen(adapter);
    for (const other of [{ prefix: 'other' }, { url: `${redis.server.url}/1` }]) {
      await (await redis.space.opened(other)).adapter.broadcast('news', 'foreign');
    }
    await (await redis.space.opened()).adapter.broadcast('news', 'own');
    await eventually(() => expect(received).toEqual(['own']));
  });

  it('are reported as missed during an outage, and arrive again afterwards', async () => {
    const [{ adapter, wire }, sender] = [await redis.space.opened(), await redis.space.opened()];
    const received = await listen(adapter);
    expect(adapter.health().missesBroadcasts).toBe(false);
    wire.cut();
    await eventually(() => expect(adapter.health().missesBroadcasts).toBe(true));
    const receivedLater = await listen(adapter);
    await adapter.broadcast('news', 'local');
    wire.heal();
    await eventually(() => expect(adapter.health().missesBroadcasts).toBe(false));
    await sender.adapter.broadcast('news', 'remote');
    await eventually(() => expect([received, receivedLater]).toEqual(Array(2).fill(['local', 'remote'])));
  });

  it.each([false, true])('are published by the script of an ack (remove: %s)', async (remove) => {
    const [{ adapter, wire }, other] = [await redis.space.opened(), await redis.space.opened()];
    const received = await listen(other.adapter);
    await adapter.enqueue([JOB]);
    const [job] = await adapter.claim(CLAIM);
    adapter.subscribe(() => wire.cut());
    await adapter.ack(job!, '1', { remove, broadcast: { channel: 'news', text: 'acked' } });
    await eventually(() => expect(received).toEqual(['acked']));
  });

  it('cost Redis no subscription once the last listener has stopped', async () => {
    const { adapter } = await redis.space.opened();
    const channels = (): Promise<unknown> => redis.server.do('pubsub', 'channels', redis.space.key('*'));
    const stop = await adapter.onBroadcast('news', () => undefined);
    expect(await channels()).toEqual([redis.space.key('0:news')]);
    stop();
    await eventually(async () => expect(await channels()).toEqual([]));
  });

  it.each([
    ['stay within the process if the user has no channels', false],
    ['work with the permissions that the manual lists', true],
  ])('%s', async (_, hasChannels) => {
    const all = redis.space.key('*');
    const rules = [`~${all}`, hasChannels ? `&${all}` : 'resetchannels', ...MANUAL_COMMANDS];
    await redis.server.do('acl', 'setuser', 'narrow', 'reset', 'on', '>pass', ...rules);
    const { adapter } = await redis.space.opened({ url: `redis://narrow:pass@127.0.0.1:${redis.server.port}` });
    const received = await listen(adapter);
    await adapter.enqueue([JOB]);
    const [job] = await adapter.claim(CLAIM);
    await adapter.ack(job!, null, { broadcast: { channel: 'news', text: 'acked' } });
    expect(await adapter.get(job!.id)).toMatchObject({ state: 'done' });
    await adapter.broadcast('news', 'hello');
    expect(received).toEqual(['acked', 'hello']);
    expect(adapter.health()).toMatchObject({ writable: true, missesBroadcasts: !hasChannels });
    expect(redis.space.warnings.filter((warning) => warning.includes('pub/sub'))).toHaveLength(hasChannels ? 0 : 1);
  });

  it.each(['config get requirepass', 'function flush', 'script flush'])("do not require the manual's user to run %s", async (command) => {
    await redis.server.do('acl', 'setuser', 'manual', 'reset', ...MANUAL_COMMANDS);
    expect(await redis.server.do('acl', 'dryrun', 'manual', ...command.split(' '))).toContain('no permissions');
  });
});

import { jest } from '@jest/globals';
import type { JobRecord, NewJob } from '../../../contract/index.js';
import { checkNewJob } from '../../../contract/checks/new-job.js';
import { managedWalk, walk } from '../../../testing/chapters/walk.js';
import { describeChapters } from '../../../testing/describe-storage-adapter.js';
import { SeededRandom } from '../../../testing/seeded-random.js';
import { repeatsOfTier } from '../../../testing/tier.fixture.js';
import { FAILED, useRedis } from '../adapter.fixture.js';
import { RedisConnections } from '../connection/redis-connections.js';
import { encodeCalls, encodePlain } from '../enqueue/enqueue-calls.js';
import { enqueue, enqueuePlain } from '../enqueue/enqueue.lua.js';
import { redisKit } from '../kit.fixture.js';
import { describeRedis } from '../redis-server.fixture.js';
import { decodeClaimed, type ClaimedJob } from '../schema/record-codec.js';
import { exchange } from './exchange.lua.js';
import { PLAIN_PATH } from './plain-path.lua.js';

/** Copies the namespace of ARGV[1] to {plain} and {general}, and stores the time at which both copies will be changed. */
const COPY = `
for _, key in ipairs(redis.call('KEYS', '{[pg][le]*}:*')) do redis.call('DEL', key) end
redis.call('DEL', 'clock')
redis.call('RPUSH', 'clock', unpack(redis.call('TIME')))
for _, key in ipairs(redis.call('KEYS', ARGV[1] .. '*')) do
  for _, copy in ipairs({ '{plain}:', '{general}:' }) do redis.call('COPY', key, copy .. string.sub(key, #ARGV[1] + 1)) end
end`;

/** Returns the content of every key in the namespace of ARGV[1], including the state of the consumer groups. */
const DUMP = `
local dump = {}
for _, key in ipairs(redis.call('KEYS', ARGV[1] .. '*')) do
  local kind, value = redis.call('TYPE', key).ok, {}
  if kind == 'hash' then
    local flat = redis.call('HGETALL', key)
    for at = 1, #flat, 2 do value[flat[at]] = flat[at + 1] end
  elseif kind == 'stream' then
    value.entries = redis.call('XRANGE', key, '-', '+')
    for _, group in ipairs(redis.call('XINFO', 'GROUPS', key)) do
      value.position, value.pending = group[8], redis.call('XPENDING', key, 'orchd', '-', '+', 1000)
      for _, entry in ipairs(value.pending) do entry[3], entry[4] = nil, nil end
    end
  else
    local read = { string = { 'GET', key }, list = { 'LRANGE', key, 0, -1 }, set = { 'SORT', key, 'ALPHA' }, zset = { 'ZRANGE', key, 0, -1, 'WITHSCORES' } }
    value = redis.call(unpack(read[kind]))
  end
  dump[string.sub(key, #ARGV[1] + 1)] = value
end
return cjson.encode(dump)`;

/** Makes a script deterministic, and makes its broadcasts a part of what it stores. */
function reproducible(source: string): string {
  return source
    .replaceAll("redis.call('TIME')", "redis.call('LRANGE', 'clock', 0, 1)")
    .replaceAll(/('XADD'.*)'\*'/g, "$1NOW .. '-*'")
    .replaceAll("'PUBLISH',", "'RPUSH', NS .. 'published',");
}

type Call = readonly [source: string, args: readonly string[]];

function decodeExchange([operations, claims]: [unknown, [string, number, ...([ClaimedJob[], ...unknown[]] | null)[]] | null]) {
  const decode = (reply: unknown) =>
    Array.isArray(reply) ? [(reply[0] as ClaimedJob[]).map((job) => decodeClaimed(job, claims![0], 'owner')), reply.slice(1)] : reply;
  return { operations, claims: claims?.map(decode) };
}

describeRedis('the plain path', () => {
  const redis = useRedis();
  const GENERAL_ONLY = exchange.source.replace(PLAIN_PATH, '');
  const differences: unknown[] = [];
  let plainJobs = 0;
  let groupedPlainJobs = 0;
  let comparing: Promise<unknown> = Promise.resolve();

  /** Runs each call on its own copy of a namespace, and resolves with both replies if the copies are equal afterwards. */
  async function compare(namespace: string, plain: Call, general: Call): Promise<unknown[]> {
    const { server } = redis;
    await server.do('eval', COPY, 0, namespace);
    const replies = [];
    const dumps = [];
    for (const [copy, [source, args]] of Object.entries({ '{plain}:': plain, '{general}:': general })) {
      replies.push(await server.do('eval', reproducible(source), 1, `${copy}fmt`, ...args));
      dumps.push(JSON.parse((await server.do('eval', DUMP, 0, copy)) as string) as unknown);
    }
    expect(dumps[0]).toEqual(dumps[1]);
    return replies;
  }

  async function compareExchange(args: readonly string[]): Promise<void> {
    // The namespaces of earlier tests are deleted, so the only one left belongs to the caller.
    const [format] = (await redis.server.do('keys', '{faults-*}:fmt')) as string[];
    const replies = await compare(format!.slice(0, -3), [exchange.source, args], [GENERAL_ONLY, args]);
    const [plain, general] = (replies as Parameters<typeof decodeExchange>[0][]).map(decodeExchange);
    expect(plain).toEqual(general);
    plainJobs += JSON.stringify(replies[0]).match(/"\d+ \S+ \d+-\d+ /g)?.length ?? 0;
    groupedPlainJobs += JSON.stringify(replies[0]).match(/"\d+ \S+ [\d-]+ \S+ \+/g)?.length ?? 0;
  }

  beforeEach(async () => {
    await redis.server.do('flushall');
    differences.length = 0;
    const { run } = RedisConnections.prototype;
    jest.spyOn(RedisConnections.prototype, 'run').mockImplementation(async function (this: RedisConnections, script, args) {
      if (script === exchange) comparing = comparing.then(() => compareExchange(args)).catch((error: unknown) => differences.push(error));
      await comparing;
      return run.call(this, script, args);
    });
  });

  afterEach(() => {
    jest.restoreAllMocks();
    if (differences.length > 0) throw differences[0];
  });

  describeChapters([walk, managedWalk], { ...redisKit(redis), concurrent: false, seeds: 1 });

  it.each(repeatsOfTier([1, 2, 3]))(
    'stores and returns the same as the general code for batches of ordinary jobs (seed %d)',
    async (seed) => {
      const random = new SeededRandom(seed);
      const pick = <T>(...values: T[]): T => random.pick(values);
      const text = () => pick('', 'é\n', 'x'.repeat(64), `x${'é'.repeat(50)}`, '€'.repeat(80), 'x'.repeat(241), 'x'.repeat(70_000));
      const types = ['mail', 'video', 'a-long-type-'.repeat(4), 'a-long-type-'.repeat(10)];
      const newJob = (): NewJob => ({
        queue: pick('default', 'default', 'other'),
        type: random.pick(types),
        payload: JSON.stringify(text()),
        priority: pick(5, 5, 0, 9),
        ...pick<Partial<NewJob>>(
          {},
          { meta: { trace: 'abc' } },
          { meta: { a: 'é'.repeat(60) } },
          { meta: { a: 'x'.repeat(200), b: 'y'.repeat(200) } },
        ),
      });
      const { adapter } = await redis.space.opened();
      plainJobs = 0;
      // Timing decides when the delayed jobs are due, and so how many claims take the plain path.
      for (let round = 0; round < (plainJobs > 10 ? 20 : 60); round++) {
        const jobs = Array.from({ length: pick(1, 3, 20) }, newJob);
        const calls = [jobs.map((job) => checkNewJob(job))];
        await (comparing = comparing.then(() =>
          compare(redis.space.key(''), [enqueuePlain.source, encodePlain(calls)!], [enqueue.source, encodeCalls(calls, () => '')]),
        ));
        await adapter.enqueue(jobs.map((job) => ({ ...job, ...pick({}, {}, {}, {}, {}, { removeOnDone: true }, { delayMs: 1 }) })));

        const claim = () =>
          adapter.claim({
            queue: pick('default', 'default', 'other'),
            limit: pick(1, 2, 16),
            owner: pick('short', 'a-long-host-name-'.repeat(4)),
            leaseMs: 60_000,
            ...pick({}, { types }, { types }, { types: types.slice(1) }),
          });
        const claimed = (await Promise.all([claim(), claim()])).flat();
        const settles = claimed.map((job) =>
          pick<() => Promise<unknown>>(
            () => adapter.ack(job),
            () => adapter.ack(job, JSON.stringify(text())),
            () => adapter.ack(job, '1', { broadcast: { channel: 'finished', text: job.id } }),
            () => Promise.all([adapter.ack(job), adapter.ack(job)]),
            () => adapter.nack(job, FAILED, { retryInMs: 0 }),
          )(),
        );
        await Promise.all([...settles, claim()]);
      }
      expect(plainJobs).toBeGreaterThan(10);
    },
  );

  it.each(repeatsOfTier([1, 2, 3]))('stores and returns the same as the general code for groups (seed %d)', async (seed) => {
    const random = new SeededRandom(seed);
    const pick = <T>(...values: T[]): T => random.pick(values);
    const key = () => pick('a', 'b', 'c', 'd', 'e', ' é 1', pick('two\nlines', 'x'.repeat(64), 'x'.repeat(65), 'x'.repeat(250)));
    const newJob = (): NewJob => ({
      queue: 'default',
      type: 'mail',
      payload: JSON.stringify('x'.repeat(pick(0, 100, 300))),
      priority: pick(5, 5, 9),
      group: { key: key(), limit: pick(1, 1, 3) },
      ...pick<Partial<NewJob>>({}, {}, {}, { meta: { trace: 'abc' } }, { fingerprint: 'request' }, { group: undefined, fingerprint: 'a' }),
    });
    const { adapter } = await redis.space.opened();
    const claim = () =>
      adapter.claim({ queue: 'default', limit: pick(1, 4, 8), owner: 'spec', leaseMs: 3_600_000, ...pick({}, { types: ['mail'] }) });
    const ack = (job: JobRecord) => adapter.ack(job, pick(undefined, JSON.stringify('x'.repeat(100))));
    const nack = (job: JobRecord) => adapter.nack(job, FAILED, { retryInMs: 0 });
    groupedPlainJobs = 0;
    let held: JobRecord[] = [];
    for (let round = 0; round < 30; round++) {
      await adapter.enqueue(Array.from({ length: pick(1, 3, 8) }, newJob));
      if (round === 15) {
        const rated = { ...newJob(), group: { key: 'a', limit: 3, rate: { jobs: 1, perMs: 60_000 } } };
        await adapter.enqueue([rated, rated, { ...newJob(), id: 'parent', forChildren: true }, { ...newJob(), parent: 'parent' }]);
      }
      [, held] = await Promise.all([Promise.all(held.map((job) => pick(ack, ack, ack, ack, ack, nack)(job))), claim()]);
    }
    expect(groupedPlainJobs).toBeGreaterThan(5);
  });
});

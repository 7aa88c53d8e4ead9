import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { MemoryStorageAdapter } from '../adapters/memory/index.js';
import { RemoteStorageAdapter } from '../adapters/remote/index.js';
import { WalFixture } from '../adapters/wal/wal.fixture.js';
import type { EnqueueOutcome, NewJob } from '../contract/index.js';
import { SeededRandom } from '../testing/seeded-random.js';
import { Channel } from './channel.js';
import { MAX_LINE_BYTES, STREAM_PROTOCOL, type CallName } from './protocol.js';
import { ServedStorage } from './served-storage.fixture.js';

const JOB = { queue: 'q', type: 't', payload: '1' };
const CLAIM = { queue: 'q', limit: 1, owner: 'me', leaseMs: 60_000 };

let wal: WalFixture;
let served: ServedStorage;
let client: RemoteStorageAdapter;
let restarted: Promise<void> | undefined;

beforeEach(async () => {
  wal = new WalFixture({ fsync: 'never', segmentBytes: 65_536 });
  served = new ServedStorage();
  await wal.adapter.open();
  await served.serve(wal.adapter);
  client = new RemoteStorageAdapter({ url: served.url });
  await client.open();
});

afterEach(async () => {
  await restarted;
  await client.close();
  served.cut();
  await served.dispose();
  await wal.dispose();
});

/** Kills the server when it has executed the next such call, before it responds. A new server then opens the same WAL. */
function killAfter(name: CallName): void {
  served.intercept = async (called, _args, run) => {
    const result = await run();
    if (called !== name) return result;
    served.intercept = (_name, _args, runNext) => runNext();
    served.kill();
    return (restarted = wal.crash().then((storage) => served.serve(storage)));
  };
}

async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await setTimeout(2);
}

describe('when the response to a call is lost', () => {
  it.each<[string, NewJob[]]>([
    ['a job', [JOB]],
    ['a batch with a given id', [{ ...JOB, id: 'given' }, JOB]],
    ['a job with a dedupe key', [{ ...JOB, dedupeKey: 'k', fingerprint: 'f' }]],
  ])('enqueues %s once', async (_what, jobs) => {
    killAfter('enqueue');
    const outcomes = await client.enqueue(jobs);
    expect(outcomes).toMatchObject(jobs.map(() => ({ created: true, state: 'ready' })));
    expect((await client.list()).jobs.map(({ id }) => id)).toEqual(outcomes.map(({ id }) => id).sort());
  });

  it.each<[string, NewJob]>([
    ['has a unique key', { ...JOB, unique: { key: 'k' } }],
    ['has only a given id', { ...JOB, id: 'given' }],
  ])('reports an unknown outcome for a job that %s', async (_what, job) => {
    killAfter('enqueue');
    await expect(client.enqueue([job])).rejects.toMatchObject({ code: 'outcome_unknown' });
    expect(await client.counts()).toMatchObject({ ready: 1 });
  });

  it('gets the same job from a claim', async () => {
    const [first] = await client.enqueue([JOB, JOB]);
    killAfter('claim');
    expect(await client.claim(CLAIM)).toMatchObject([{ id: first!.id, starts: 1, requeues: 0 }]);
    expect(await client.counts()).toMatchObject({ ready: 1, active: 1 });
  });

  it('releases the job of a claim that was aborted in the meantime', async () => {
    await client.enqueue([JOB]);
    const stop = new AbortController();
    served.intercept = async (_name, _args, run) => {
      served.intercept = (_name, _args, runNext) => runNext();
      await run();
      served.cut();
      stop.abort();
    };
    expect(await client.claim({ ...CLAIM, signal: stop.signal })).toEqual([]);
    expect(await client.claim({ ...CLAIM, waitMs: 60_000 })).toMatchObject([{ releases: 1, requeues: 0 }]);
  });

  it.each(['ack', 'release'] as const)('repeats %s', async (verb) => {
    await client.enqueue([JOB]);
    const [job] = await client.claim(CLAIM);
    killAfter(verb);
    await client[verb](job!);
    expect(await client.get(job!.id)).toMatchObject({ state: verb === 'ack' ? 'done' : 'ready', requeues: 0 });
  });

  it('stores a signal once', async () => {
    await client.enqueue([{ ...JOB, id: 'a' }]);
    killAfter('signal');
    expect(await client.signal('a', 'go', '1')).toBe(true);
    expect(await client.signals('a')).toMatchObject([{ text: '1', key: null }]);
  });

  it('reports an unknown outcome for a signal whose job has been removed since', async () => {
    await client.enqueue([{ ...JOB, id: 'a', removeOnDone: true }]);
    served.intercept = async (_name, _args, run) => {
      served.intercept = (_name, _args, runNext) => runNext();
      await run();
      await wal.adapter.ack((await wal.adapter.claim(CLAIM))[0]!);
      served.cut();
    };
    await expect(client.signal('a', 'go', '1')).rejects.toMatchObject({ code: 'outcome_unknown' });
  });

  it("does not repeat an operator's call", async () => {
    killAfter('pause');
    await expect(client.pause('q')).rejects.toMatchObject({ code: 'outcome_unknown' });
  });

  describe('and the job of an enqueue is gone', () => {
    const finish = async (remove: boolean): Promise<void> => wal.adapter.ack((await wal.adapter.claim(CLAIM))[0]!, null, { remove });
    const REMOVALS: Record<string, (id: string) => Promise<unknown>> = {
      'removed itself': () => finish(true),
      'was deleted': (id) => wal.adapter.deleteJob(id),
      'was pruned': async () => {
        await finish(false);
        wal.clock.advance(2);
        await wal.adapter.prune({ keepFinished: 1, keepFinishedMs: 1, keepDeadMs: 0 });
      },
    };

    /** Executes the next enqueue and `meanwhile`, and then breaks the connection. */
    function loseResponse(meanwhile: (id: string) => Promise<unknown>, isRestart: boolean): void {
      served.intercept = async (_name, _args, run) => {
        served.intercept = (_name, _args, runNext) => runNext();
        const [{ id }] = (await run()) as [EnqueueOutcome];
        await meanwhile(id);
        await wal.adapter.pause('other'); // This waits for the disk, which pruning does not.
        if (!isRestart) return served.cut();
        served.kill();
        await (restarted = wal.crash().then((storage) => served.serve(storage)));
      };
    }

    describe.each([false, true])('with a restart: %s', (isRestart) => {
      it.each(Object.keys(REMOVALS))('succeeds without recreating a job that %s', async (how) => {
        loseResponse(REMOVALS[how]!, isRestart);
        expect(await client.enqueue([JOB])).toMatchObject([{ created: true, queue: 'q' }]);
        expect((await client.list()).jobs).toEqual([]);
      });

      it('reports an unknown outcome for a given id', async () => {
        loseResponse(() => finish(true), isRestart);
        await expect(client.enqueue([{ ...JOB, id: 'given' }])).rejects.toMatchObject({ code: 'outcome_unknown' });
        expect((await client.list()).jobs).toEqual([]);
      });
    });

    /** Passes several segments of jobs through the log, and waits until the compactor has removed them. */
    async function compact(): Promise<void> {
      for (let i = 0; i < 20; i++) {
        await wal.adapter.enqueue([{ ...JOB, payload: 'x'.repeat(20_000) }]);
        await finish(true);
      }
      await until(() => wal.adapter.health().figures.segments! <= 2);
    }

    it('reports an unknown outcome if compaction has erased the deletion', async () => {
      loseResponse(async () => {
        wal.clock.advance(600_000);
        await finish(true);
        await compact();
      }, true);
      await expect(client.enqueue([JOB])).rejects.toMatchObject({ code: 'outcome_unknown' });
      expect((await client.list()).jobs).toEqual([]);
    });

    it('stores a job that never arrived, although the log was compacted earlier', async () => {
      await compact();
      await wal.adapter.enqueue([JOB]);
      await finish(true);
      wal.clock.advance(1000);
      await client.close();
      await client.open();
      served.intercept = async () => {
        served.intercept = (_name, _args, run) => run();
        served.kill();
        await (restarted = wal.crash().then((storage) => served.serve(storage)));
      };
      expect(await client.enqueue([JOB])).toMatchObject([{ created: true }]);
      expect(await client.counts()).toMatchObject({ ready: 1 });
    });

    it('reports an unknown outcome on a storage that keeps no history of deletions', async () => {
      const memory = new MemoryStorageAdapter();
      await memory.open();
      await served.stop();
      await served.serve(memory);
      loseResponse((id) => memory.deleteJob(id), false);
      await expect(client.enqueue([JOB])).rejects.toMatchObject({ code: 'outcome_unknown' });
      expect((await client.list()).jobs).toEqual([]);
      await memory.close();
    });
  });

  it('ignores a call that arrives on the lost connection after newer calls', async () => {
    const edit = (payload: string): NewJob[] => [{ ...JOB, payload, delayMs: 1000, unique: { key: 'k', replace: { maxDelayMs: 9000 } } }];
    const links: { near: Socket; far: Socket }[] = [];
    const proxy = createServer((near) => {
      const far = connect(served.port, '127.0.0.1').on('error', () => undefined);
      links.push({ near, far });
      near.pipe(far).pipe(near);
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    await client.close();
    client = new RemoteStorageAdapter({ url: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}` });
    await client.open();
    const { near, far } = links[0]!;
    near.unpipe(far);
    far.unpipe(near).resume();
    const older = client.enqueue(edit('older'));
    const [delayed] = (await once(near.resume(), 'data')) as [Buffer];
    near.destroy();
    await expect(older).rejects.toMatchObject({ code: 'outcome_unknown' });
    await client.enqueue(edit('newer'));
    far.end(delayed);
    await until(() => far.closed);
    proxy.close();
    expect(await client.getByKey('t', 'k')).toMatchObject({ payload: 'newer' });
  });
});

describe('when the server stops', () => {
  it('delivers a job again with a higher epoch if a power cut has lost its claim', async () => {
    await client.enqueue([JOB]);
    served.kill();
    await served.serve(await wal.reopen()); // With fsync `never`, this is what makes the job durable.
    const [lost] = await client.claim(CLAIM);
    served.kill();
    wal.disk.cutPower();
    await served.serve(await wal.crash());

    const [again] = await client.claim(CLAIM);
    expect(again!.id).toBe(lost!.id);
    expect(again!.epoch).toBeGreaterThan(lost!.epoch);
    await expect(client.ack(lost!)).rejects.toMatchObject({ code: 'lease_lost' });
    await client.ack(again!);
  });

  it('repeats any call on the next server after a bye, and listens to broadcasts again', async () => {
    const { promise: received, resolve: receive } = Promise.withResolvers<string>();
    await client.onBroadcast('news', receive);
    const stopped = served.stop();
    const paused = client.pause('q');
    await stopped;
    await until(() => client.health().missesBroadcasts === true);
    expect(client.health()).toMatchObject({ writable: true, awaitsServer: true });
    await served.serve(await wal.reopen());
    await paused;
    await client.counts();
    await wal.adapter.broadcast('news', 'hello');
    expect(await received).toBe('hello');
  });

  it('is not writable once the connection has broken without a bye', async () => {
    served.kill();
    await until(() => client.health().missesBroadcasts === true);
    expect(client.health().writable).toBe(false);
  });

  it('leaves a running job to the reaper if it reconnects after its lease has expired', async () => {
    await client.enqueue([JOB]);
    const [job] = await client.claim(CLAIM);
    served.kill();
    await until(() => !client.health().writable);
    wal.clock.advance(3 * CLAIM.leaseMs);
    await served.serve(wal.adapter);
    await expect(client.release(job!)).rejects.toMatchObject({ code: 'lease_lost' });
    expect(await client.get(job!.id)).toMatchObject({ state: 'ready', requeues: 1, releases: 0 });
  });

  it('rejects calls that have waited too long, and lists the ids of an enqueue that was sent', async () => {
    const impatient = new RemoteStorageAdapter({ url: served.url, outageWaitMs: 1 });
    await impatient.open();
    served.intercept = (_name, _args, run) => run().finally(() => served.kill());
    const error = (await impatient.enqueue([JOB]).catch((reason: unknown) => reason)) as Error;
    const [job] = (await wal.adapter.list()).jobs;
    expect(error).toMatchObject({ code: 'outcome_unknown', message: expect.stringContaining(job!.id) as string });
    await expect(impatient.enqueue([JOB])).rejects.toMatchObject({ code: 'storage_unavailable' });
    await impatient.close();
  });

  it.each([0, 300])('rejects calls immediately once an outage is %d ms old, and never executes them', async (outageWaitMs) => {
    const impatient = new RemoteStorageAdapter({ url: served.url, outageWaitMs });
    await impatient.open();
    await served.stop();
    await expect(impatient.enqueue([JOB])).rejects.toMatchObject({ code: 'storage_unavailable' });
    await expect(Promise.race([impatient.enqueue([JOB]), setImmediate()])).rejects.toMatchObject({ code: 'storage_unavailable' });
    expect(impatient.health().writable).toBe(false);
    await served.serve(wal.adapter);
    await until(() => impatient.health().writable);
    expect(await impatient.counts()).toMatchObject({ ready: 0 });
    await impatient.close();
  });
});

describe('a client that breaks the protocol', () => {
  /** Connects without the client library. */
  async function rawClient(): Promise<{ socket: Socket; messages: unknown[][] }> {
    const socket = connect(served.port, '127.0.0.1');
    socket.write(`GET /storage HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: ${STREAM_PROTOCOL}\r\n\r\n`);
    const [response] = (await once(socket, 'data')) as [Buffer];
    socket.pause().unshift(response.subarray(response.indexOf('\r\n\r\n') + 4));
    const messages: unknown[][] = [];
    new Channel(socket, Infinity).onMessages = (line) => messages.push(...(line as unknown as unknown[][]));
    return { socket: socket.ref().resume(), messages };
  }

  it.each([
    ['malformed', () => 'not json\n', /JSON array/],
    ['too long', () => Buffer.alloc(MAX_LINE_BYTES + 1, ' '), /must not exceed/],
  ])('is told that its line is %s, and is disconnected', async (_what, line, problem) => {
    const { socket, messages } = await rawClient();
    socket.write(line());
    await once(socket, 'close');
    expect(messages.at(-1)).toEqual([0, { type: 'bye', problem: expect.stringMatching(problem) as string }]);
    expect(await client.counts()).toMatchObject({ ready: 0 });
  });

  it('gets an error for each call with random arguments, and cannot call other methods', async () => {
    const random = new SeededRandom(38);
    const values = [null, 0, -1, 1e99, '', 'q', true, [], [null], [[]], {}, { id: 'a', epoch: 1 }, CLAIM, { ...CLAIM, holder: 7 }];
    const names = ['enqueue', 'claim', 'extend', 'ack', 'nack', 'save', 'list', 'changeRecord', 'onBroadcast', 'close', 'constructor', 7];
    const { socket, messages } = await rawClient();
    for (let n = 1; n <= 2000; n++) {
      const args = Array.from({ length: random.between(0, 4) }, () => values[random.between(0, values.length - 1)]);
      socket.write(`${JSON.stringify([[n, names[random.between(0, names.length - 1)], args]])}\n`);
    }
    await until(() => messages.filter(([n]) => n !== 0).length === 2000);
    const errors = messages.flatMap(([, , error]) => (error as { code: string } | undefined) ?? []);
    expect(errors.filter(({ code }) => code !== 'invalid_argument' && code !== 'lease_lost')).toEqual([]);
    expect(await client.enqueue([JOB])).toHaveLength(1);
    socket.destroy();
  });

  it('has no more calls started while it does not read the responses', async () => {
    const [job] = await client.enqueue([{ ...JOB, payload: 'x'.repeat(10_000) }]);
    const { socket, messages } = await rawClient();
    let started = 0;
    served.intercept = (name, _args, run) => {
      if (name === 'get') started++;
      return run();
    };
    socket.pause();
    for (let n = 1; n <= 10_000; n++) socket.write(`[[${n},"get",["${job!.id}"]]]\n`);
    await until(() => [...served.sockets].some((other) => other.isPaused() && other.writableLength > 5_000_000));
    for (let i = 0; i < 20; i++) await client.counts();
    expect(started).toBeLessThan(7000);
    socket.resume();
    await until(() => messages.length > 10_000);
    socket.destroy();
  });

  it('can have 10,000 waiting claims, but not more', async () => {
    const claims = Array.from({ length: 10_001 }, () => client.claim({ ...CLAIM, waitMs: 60_000 }));
    await expect(claims.pop()).rejects.toMatchObject({ code: 'storage_busy' });
    await client.enqueue([JOB]);
    expect(await claims[0]).toHaveLength(1);
  });
});

it.each(['ftp://host', 'host:8080', 'http://user:secret@host', 'http://host/?token=secret'])(
  'rejects the URL %s without repeating it',
  (url) => {
    expect(() => new RemoteStorageAdapter({ url })).toThrow(/^ORCHD_REMOTE_URL: (?!.*secret)/);
  },
);

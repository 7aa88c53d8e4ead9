import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Controller, Injectable, Scope, type Type } from '@nestjs/common';
import { Test, type TestingModule } from '@nestjs/testing';
import { StorageModule, type JobRecord, type StorageAdapter } from '@orchd/storage';
import type { Job } from '../job/job.js';
import { OnJobEvent } from '../nest/decorators.js';
import { QueueModule } from '../queue.module.js';
import { QueueService } from '../queue.service.js';
import { WorkerPoolModule } from '../worker-pool.module.js';
import { turns, until } from '../worker-pool/pool.fixture.js';
import type { RunIn } from './handler.js';
import type { JobContext } from './job-context.js';
import { HandlerRegistry } from './handler.registry.js';
import { JobEvents } from './job-events.js';
import { DiscardJob } from './thrown-outcomes.js';

/** Records every event that it receives. The class also enqueues jobs itself. */
@Injectable()
class Audit {
  readonly told: string[] = [];
  readonly errors: Error[] = [];

  constructor(readonly queue: QueueService) {}

  @OnJobEvent('done')
  done({ state, result, progress, log }: Job<unknown, unknown>) {
    this.told.push(`done: ${state} ${JSON.stringify(result)}, ${progress?.percent} %, ${log.join()}`);
  }

  @OnJobEvent('failed')
  failed({ attempts, maxAttempts }: Job, error: Error) {
    this.told.push(`failed: ${attempts} of ${maxAttempts}, ${error.message}`);
    this.errors.push(error);
  }

  @OnJobEvent('retry')
  @OnJobEvent('dead')
  ended({ state, error }: Job, { message }: Error) {
    this.told.push(`${state}: ${error!.code}, ${message}`);
  }

  @OnJobEvent('progress')
  progress({ progress }: Job) {
    this.told.push(`progress: ${progress!.percent} % ${progress!.note}`);
  }
}

describe('@OnJobEvent', () => {
  let app: TestingModule;
  let folder: string;
  const logged: string[] = [];

  async function start<T>(listener: Type<T>): Promise<{ listener: T; queue: QueueService; registry: HandlerRegistry }> {
    app = await Test.createTestingModule({
      imports: [StorageModule.forRoot({ storage: 'memory' }), QueueModule.forRoot({ retryBaseMs: 0 }), WorkerPoolModule.forRoot()],
      providers: [listener],
    }).compile();
    const note = (message: string): void => {
      logged.push(message);
    };
    app.useLogger({ log: note, warn: note, error: note });
    await app.init();
    return { listener: app.get(listener), queue: app.get(QueueService), registry: app.get(HandlerRegistry) };
  }

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'orchd-events-'));
    logged.length = 0;
  });

  afterEach(async () => {
    await app?.close();
    rmSync(folder, { recursive: true });
  });

  const handle = async ({ payload }: Job<{ succeedsAt: number }>, ctx: JobContext): Promise<string> => {
    ctx.progress(50, 'half way');
    ctx.log(`attempt ${ctx.attempt}`);
    if (ctx.attempt < payload.succeedsAt) throw new RangeError('not yet');
    return 'sent';
  };

  it.each<RunIn>(['inline', 'thread', 'process'])('reports the outcomes of jobs whose handler runs in a %s', async (runIn) => {
    const { listener, queue, registry } = await start(Audit);
    const file = join(folder, 'handler.mjs');
    writeFileSync(file, `export const handle = ${handle.toString()}`);
    registry.register('job', runIn === 'inline' ? handle : pathToFileURL(file), { runIn });
    const { id } = await queue.enqueue({ type: 'job', payload: { succeedsAt: 2 }, maxAttempts: 2 });
    await queue.waitFor(id);
    await until(() => listener.told.some((line) => line.startsWith('done')), 'the end');
    const expected = ['progress: 50 % half way', 'failed: 1 of 2, not yet', 'delayed: failed, not yet', 'progress: 50 % half way'];
    expect(listener.told.map((line) => line.replace('RangeError: ', ''))).toEqual([
      ...expected,
      'done: done "sent", 50 %, attempt 1,attempt 2',
    ]);
    const { id: other } = await queue.enqueue({ type: 'job', payload: { succeedsAt: 9 }, maxAttempts: 1 });
    await queue.waitFor(other);
    await until(() => listener.told.at(-1)!.startsWith('dead'), 'the death');
    expect(listener.told.at(-1)).toContain('dead: failed, ');
    expect(listener.errors.at(-1)!.stack).toContain(runIn === 'inline' ? 'job-events.spec' : 'handler.mjs');
  });

  it('reports jobs that time out or are abandoned, with an error that explains why', async () => {
    const { listener, queue, registry } = await start(Audit);
    registry.register('slow', () => new Promise(() => undefined), { timeoutMs: 1 });
    registry.register('odd', () => Promise.reject(new DiscardJob('no such address')));
    await queue.enqueue({ type: 'slow', maxAttempts: 1 });
    await until(() => listener.told.length === 2, 'the time-out');
    expect(listener.told).toEqual([expect.stringMatching(/^failed: 1 of 1, .*1 ms/), expect.stringMatching(/^dead: timeout, .*1 ms/)]);
    await queue.enqueue({ type: 'odd' });
    await until(() => listener.told.length === 4, 'the other');
    expect(listener.told.at(-1)).toBe('dead: discarded, no such address');
  });

  it('listeners are awaited during shutdown, and can still enqueue', async () => {
    @Injectable()
    class FollowUp {
      created = false;
      constructor(readonly queue: QueueService) {}

      @OnJobEvent('done')
      async done() {
        await turns();
        this.created = (await this.queue.enqueue({ type: 'job' })).created;
      }
    }
    const { listener, queue, registry } = await start(FollowUp);
    let closed: Promise<void> | undefined;
    registry.register('job', () => {
      closed = app.close();
    });
    await queue.enqueue({ type: 'job' });
    await until(() => closed !== undefined, 'the shutdown');
    await closed;
    expect(listener.created).toBe(true);
  });

  it('notifies controllers too, and notifies an object that is provided twice only once', async () => {
    const told: string[] = [];
    @Controller()
    class Orders {
      @OnJobEvent('done') done() {
        told.push(this.constructor.name);
      }
    }
    @Injectable()
    class Twice extends Orders {}
    app = await Test.createTestingModule({
      imports: [StorageModule.forRoot({ storage: 'memory' }), QueueModule.forRoot(), WorkerPoolModule.forRoot()],
      controllers: [Orders],
      providers: [Twice, { provide: 'again', useFactory: (same: Twice) => same, inject: [Twice] }],
    }).compile();
    await app.init();
    app.get(HandlerRegistry).register('job', () => 1);
    await app.get(QueueService).enqueue({ type: 'job' });
    await until(() => told.length > 0, 'the event');
    expect(told).toEqual(['Orders', 'Twice']);
  });

  it('rejects an unknown event', () => {
    expect(() => new JobEvents().on('completed' as 'done', () => undefined)).toThrow('must be one of done,');
  });

  it('reports only the specified type, and is not affected by a listener that throws', async () => {
    @Injectable()
    class Picky {
      readonly types: string[] = [];

      @OnJobEvent('done', { type: 'mail' })
      mail({ type }: Job) {
        this.types.push(type);
        throw new Error('the tracker is away');
      }

      @OnJobEvent('done')
      async all({ type }: Job) {
        this.types.push(`any ${type}`);
        throw new Error('and stays away');
      }
    }
    const { listener, queue, registry } = await start(Picky);
    for (const type of ['bill', 'mail']) registry.register(type, () => type);
    for (const type of ['bill', 'mail']) {
      const { id } = await queue.enqueue({ type });
      expect(await queue.waitFor(id)).toMatchObject({ state: 'done', starts: 1 });
    }
    await until(() => logged.filter((line) => line.startsWith('a listener of')).length === 3, 'the complaints');
    expect(listener.types.sort()).toEqual(['any bill', 'any mail', 'mail']);
    expect(logged).toContainEqual(expect.stringMatching(/^a listener of 'done' failed for job .* \(mail\): the tracker is away$/));
  });

  it('rejects a request-scoped class', async () => {
    @Injectable({ scope: Scope.REQUEST })
    class Scoped {
      @OnJobEvent('done')
      done() {
        // never called
      }
    }
    await expect(start(Scoped)).rejects.toMatchObject({ code: 'invalid_argument', field: 'OnJobEvent' });
  });
});

it('the events of a job stay in order even if the first read of the job is slower', async () => {
  const events = new JobEvents();
  const told: string[] = [];
  const reads = [turns().then(() => null), Promise.resolve(null)];
  const storage = { get: () => reads.shift() } as unknown as StorageAdapter;
  for (const name of ['progress', 'done'] as const) {
    events.on(name, () => told.push(name));
    events.emit([name], storage, { id: 'one', payload: 'null', result: null } as JobRecord, {});
  }
  await until(() => told.length === 2, 'both events');
  expect(told).toEqual(['progress', 'done']);
});

import { Controller, Inject, Injectable, Scope, type ModuleMetadata } from '@nestjs/common';
import { REQUEST } from '@nestjs/core';
import { Test, type TestingModule } from '@nestjs/testing';
import { z } from 'zod';
import { defineJob } from '../handler/define-job.js';
import { handlerMetadataOf } from '../handler/handler-metadata.js';
import { HandlerRegistry } from '../handler/handler.registry.js';
import type { Job } from '../job/job.js';
import { QueueService } from '../queue.service.js';
import { OrchdTesting } from '../testing/orchd-testing.js';
import { OrchdTestingModule, type OrchdTestingOptions } from '../testing/orchd-testing.module.js';
import { JobHandler } from './decorators.js';

const batch = { size: 3, waitMs: 100 };
const double = defineJob('double', { payload: z.object({ n: z.number().default(21) }), result: z.number(), maxAttempts: 4 });
type Numbered = Job<{ n: number }>;

@Injectable()
class Mail {
  readonly sender = 'shop';

  @JobHandler('mail.send', { maxAttempts: 2 })
  send(): string {
    return `sent by ${this.sender}`;
  }

  @JobHandler('mail.bounce')
  @JobHandler('mail.complaint')
  block(job: Job): string {
    return `blocked after ${job.type}`;
  }
}

let app: TestingModule | undefined;
afterEach(async () => {
  await app?.close().catch(() => undefined);
  app = undefined;
});

async function start(metadata: ModuleMetadata, options?: OrchdTestingOptions): Promise<void> {
  app = await Test.createTestingModule({ ...metadata, imports: [OrchdTestingModule.forRoot(options)] }).compile();
  app.useLogger(false);
  await app.init();
}

async function run(type: string, payload?: unknown): Promise<Job> {
  const { id } = await app!.get(QueueService).enqueue({ type, payload });
  return app!.get(OrchdTesting).waitFor(id);
}

const types = (): string[] => Array.from(app!.get(HandlerRegistry).all(), ({ type }) => type).sort();

describe('@JobHandler on methods', () => {
  it('serves several types with one provider, each with its own options', async () => {
    await start({ providers: [Mail] }, { queue: { maxAttempts: 9 } });
    expect(await run('mail.send')).toMatchObject({ result: 'sent by shop', maxAttempts: 2 });
    expect(await run('mail.bounce')).toMatchObject({ result: 'blocked after mail.bounce', maxAttempts: 9 });
    expect(await run('mail.complaint')).toMatchObject({ result: 'blocked after mail.complaint' });
  });

  it('is inherited, also by a controller, and calls an override', async () => {
    @Controller()
    class Quiet extends Mail {
      override send(): string {
        return 'not sent';
      }
    }
    await start({ controllers: [Quiet] });
    expect(types()).toEqual(['mail.bounce', 'mail.complaint', 'mail.send']);
    expect(await run('mail.send')).toMatchObject({ result: 'not sent' });
  });

  it('lets a subclass decorate a type or a method again', async () => {
    class Middle extends Mail {
      @JobHandler('mail.send')
      post(): string {
        return 'posted';
      }
    }
    @Injectable()
    class Last extends Middle {
      @JobHandler('mail.spam')
      override block(): string {
        return 'blocked';
      }
    }
    await start({ providers: [Last] });
    expect(types()).toEqual(['mail.send', 'mail.spam']);
    expect(await run('mail.send')).toMatchObject({ result: 'posted' });
  });

  it.each([Scope.REQUEST, Scope.TRANSIENT])('creates a provider of the scope %i for each job', async (scope) => {
    @Injectable({ scope })
    class Counter {
      calls = 0;

      @JobHandler('count')
      count(): number {
        return ++this.calls;
      }
    }
    await start({ providers: [Counter] });
    expect([(await run('count')).result, (await run('count')).result]).toEqual([1, 1]);
  });

  it('injects the validated job as REQUEST', async () => {
    @Injectable()
    class Scoped {
      constructor(@Inject(REQUEST) private readonly job: Numbered) {}

      @JobHandler(double)
      double(): number {
        return this.job.payload.n * 2;
      }
    }
    await start({ providers: [Scoped] });
    expect(await run('double', {})).toMatchObject({ result: 42 });
  });

  it('declares every method of a class in remoteHandlers', async () => {
    class Remote extends Mail {
      @JobHandler(double)
      double(): number {
        return 0;
      }
    }
    await start({}, { queue: { remoteHandlers: [Remote] } });
    const queue = app!.get(QueueService);
    await queue.enqueueMany([{ type: 'mail.send' }, { type: 'double', payload: {} }]);
    expect(app!.get(OrchdTesting).enqueued()).toMatchObject([{ maxAttempts: 2 }, { maxAttempts: 4 }]);
    await expect(queue.enqueue({ type: 'double', payload: { n: 'one' } })).rejects.toThrow('payload.n');
  });

  it('gives a job the group options of its method', async () => {
    class Videos {
      @JobHandler('render', { groupLimit: 3, groupKeepSlot: true })
      render(): null {
        return null;
      }
    }
    await start({ providers: [Videos] });
    await app!.get(QueueService).enqueue({ type: 'render', group: 'acme' });
    expect(app!.get(OrchdTesting).enqueued()).toMatchObject([{ group: { key: 'acme', limit: 3, keepSlot: true } }]);
  });

  it('registers only the methods that a mock has', async () => {
    await start({ providers: [{ provide: Mail, useValue: { send: () => 'mocked' } }] });
    expect(types()).toEqual(['mail.send']);
    expect(await run('mail.send')).toMatchObject({ result: 'mocked' });
  });

  it('fails to start if two methods of a class have the same type', async () => {
    class Twice {
      @JobHandler('twice') first(): number {
        return 1;
      }
      @JobHandler('twice') second(): number {
        return 2;
      }
    }
    await expect(start({ providers: [Twice] })).rejects.toThrow("'twice' already has a handler");
  });

  it('rejects a static method, a module and a definition that is undefined', () => {
    expect(() => JobHandler('one')(Mail, 'create', {})).toThrow('static method');
    expect(() => JobHandler('one', { module: new URL('file:///one.js') })(Mail.prototype, 'send', {})).toThrow('on a class');
    expect(() => JobHandler(undefined as never)).toThrow('needs a job type or a definition');
  });
});

describe('@JobHandler with a definition', () => {
  it('applies its schemas and options, and adds those of the decorator', async () => {
    @JobHandler(double, { priority: 7 })
    class Double {
      handle({ payload }: Numbered): number {
        return payload.n === 0 ? ('zero' as never) : payload.n * 2;
      }
    }
    await start({ providers: [Double] });
    expect(await run('double', {})).toMatchObject({ result: 42, maxAttempts: 4, priority: 7 });
    expect(await run('double', { n: 0 })).toMatchObject({ state: 'dead', error: { message: expect.stringContaining('result') } });
  });

  it('fails to start if the class overrides an option of the definition', async () => {
    @JobHandler(double)
    class Double {
      createHandlerOptions = () => ({ maxAttempts: 1 });
      handle = (): number => 0;
    }
    await expect(start({ providers: [Double] })).rejects.toThrow('is already set by its definition');
  });

  it('does not compile with another payload or result', () => {
    // @ts-expect-error: the result is a number
    @JobHandler(double)
    class Wrong {
      handle = (): string => '';

      // @ts-expect-error: the payload has no such field
      @JobHandler(double)
      payload(job: Job<{ text: string }>): number {
        return job.payload.text.length;
      }

      // @ts-expect-error: a batch is an array of jobs
      @JobHandler(double, { batch })
      single(job: Numbered): number[] {
        return [job.payload.n];
      }
    }
    expect(handlerMetadataOf(Wrong)).toHaveLength(3);
  });
});

describe('@JobHandler with the option batch', () => {
  @Injectable()
  class OnMethod {
    readonly factor = 2;

    @JobHandler(double, { batch })
    double(jobs: readonly Numbered[]): number[] {
      return jobs.map(({ payload }) => payload.n * this.factor + jobs.length);
    }
  }

  @JobHandler(double, { batch })
  class OnClass {
    handleBatch(jobs: readonly Numbered[]): number[] {
      return new OnMethod().double(jobs);
    }
  }

  it.each([OnMethod, OnClass])('passes validated jobs to %p in one call', async (provider) => {
    await start({ providers: [provider] });
    const queue = app!.get(QueueService);
    const jobs = await queue.enqueueMany([double.request({ n: 1 }), double.request({})]);
    await app!.get(OrchdTesting).drain();
    expect(await Promise.all(jobs.map(({ id }) => queue.result(id)))).toEqual([4, 44]);
  });

  it('fails to start on a request-scoped provider', async () => {
    const providers = [{ provide: OnMethod, useClass: OnMethod, scope: Scope.REQUEST }];
    await expect(start({ providers })).rejects.toThrow('needs a singleton provider');
  });
});

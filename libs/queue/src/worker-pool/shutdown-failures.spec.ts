import { Module, type OnModuleDestroy } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import { HandlerRegistry } from '../handler/handler.registry.js';
import { DiscardJob, SnoozeJob } from '../handler/thrown-outcomes.js';
import type { Job } from '../job/job.js';
import { QueueService } from '../queue.service.js';
import { OrchdTestingModule } from '../testing/orchd-testing.module.js';
import { PoolFixture, turns, until, type Entry } from './pool.fixture.js';

describe('A job that is running when a shutdown starts', () => {
  it.each<[string, (entry: Entry, fixture: PoolFixture) => unknown, Partial<Job>]>([
    ['is released if it fails', ({ reject }) => reject(new Error('pool closed')), { state: 'ready', attempts: 0, releases: 1 }],
    ['is released if it times out', (_, { clock }) => clock.advance(500), { state: 'ready', attempts: 0, releases: 1 }],
    ['is dead if it is discarded', ({ reject }) => reject(new DiscardJob('invalid')), { state: 'dead', attempts: 1 }],
    ['keeps its delay if it snoozes', ({ reject }) => reject(new SnoozeJob(9000)), { state: 'delayed', attempts: 0 }],
  ])('%s', async (_, act, expected) => {
    const fixture = await PoolFixture.create();
    fixture.handle('job');
    fixture.pool.start();
    const id = await fixture.enqueue('job', { maxAttempts: 1, timeoutMs: 500 });
    const entry = await fixture.entry(1);
    fixture.pool.drain();
    act(entry, fixture);
    expect(await fixture.inState(id, expected.state!)).toMatchObject(expected);
    expect(fixture.logged.some((line) => line.includes('failed during shutdown'))).toBe(expected.state === 'ready');
    entry.reject();
    await fixture.close();
  });

  it("is released if it fails during the application's own onModuleDestroy, which can still enqueue", async () => {
    let closeDatabase: (() => void) | undefined;
    let seen: unknown;
    @Module({})
    class DatabaseModule implements OnModuleDestroy {
      async onModuleDestroy(): Promise<void> {
        closeDatabase!();
        await queue.enqueue({ id: 'late', type: 'charge' });
        await turns(10);
        seen = [await queue.get('running'), await queue.get('late')];
      }
    }
    const app = await Test.createTestingModule({ imports: [DatabaseModule, OrchdTestingModule.forRoot()] }).compile();
    await app.init();
    const queue = app.get(QueueService);
    app.get(HandlerRegistry).register('charge', () => new Promise((_, reject) => (closeDatabase = () => reject(new Error('closed')))));
    await queue.enqueue({ id: 'running', type: 'charge', maxAttempts: 1 });
    await until(() => closeDatabase !== undefined, 'the handler to start');
    await app.close();
    expect(seen).toMatchObject([
      { state: 'ready', attempts: 0, starts: 1 },
      { state: 'ready', starts: 0 },
    ]);
  });
});

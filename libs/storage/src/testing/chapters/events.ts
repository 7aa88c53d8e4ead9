import assert from '../assert.js';
import type { StorageAdapter } from '../../contract/index.js';
import { turns, within } from '../expectations.js';
import type { KitChapter } from '../kit-case.js';

/** Collects the leases that a subscriber is notified about, and provides a promise that resolves when there are `count` of them. */
export class Listener {
  readonly told: string[] = [];
  readonly stop: () => void;
  #notify = (): void => undefined;

  constructor(adapter: StorageAdapter) {
    this.stop = adapter.subscribe((event) => {
      if (event.type !== 'cancel_requested') return;
      this.told.push(`${event.lease.id}@${event.lease.epoch}`);
      this.#notify();
    });
  }

  until(count: number): Promise<void> {
    const told = new Promise<void>((resolve) => {
      this.#notify = () => this.told.length >= count && resolve();
      this.#notify();
    });
    return within(told, `${count} events`);
  }
}

export const events: KitChapter = {
  title: 'events',
  cases: [
    {
      title: 'notifies every subscriber of the lease whose job was cancelled',
      async run(bench) {
        const one = new Listener(bench.adapter);
        const other = new Listener(bench.adapter);
        const id = await bench.add();
        const { epoch } = await bench.take();
        await bench.adapter.cancel(id);
        await Promise.all([one.until(1), other.until(1)]);
        assert.deepEqual([one.told, other.told], [[`${id}@${epoch}`], [`${id}@${epoch}`]]);
      },
    },
    {
      title: 'does not call a listener that has unsubscribed',
      async run(bench) {
        const gone = new Listener(bench.adapter);
        const there = new Listener(bench.adapter);
        gone.stop();
        gone.stop();
        const id = await bench.add();
        await bench.take();
        await bench.adapter.cancel(id);
        await there.until(1);
        assert.deepEqual(gone.told, []);
      },
    },
    {
      title: 'emits no cancel_requested for a job that is waiting, finished or already cancelled',
      async run(bench) {
        const listener = new Listener(bench.adapter);
        const [ready, delayed, done] = await bench.addAll(3, (i) => (i === 1 ? { delayMs: 100_000 } : { priority: i === 2 ? 9 : 5 }));
        await bench.adapter.ack(await bench.take());
        await bench.adapter.cancel(ready!);
        await bench.adapter.cancel(delayed!);
        await bench.adapter.cancel(done!).catch(() => undefined);
        const id = await bench.add();
        const lease = await bench.take();
        await bench.adapter.cancel(id);
        await bench.adapter.cancel(id);
        await listener.until(1);
        await turns(5);
        assert.deepEqual(listener.told, [`${id}@${lease.epoch}`]);
      },
    },
    {
      title: 'emits ended for each job that it finishes, cancels or deletes, once the change can be read',
      async run(bench) {
        const ended = new Set<string>();
        bench.adapter.subscribe((event) => event.type === 'ended' && ended.add(event.id));
        const [done, dead, cancelled] = await bench.addAll(3);
        const [one, other] = await bench.claim({ limit: 2 });
        const steps: [string, () => Promise<unknown>][] = [
          [done!, () => bench.adapter.ack(one!)],
          [dead!, () => bench.adapter.nack(other!, { code: 'failed', message: 'no' }, { dead: true })],
          [cancelled!, () => bench.adapter.cancel(cancelled!)],
          [done!, () => bench.adapter.forget(done!)],
        ];
        for (const [id, end] of steps) {
          ended.clear();
          await end();
          assert.deepEqual([...ended], [id]);
        }
      },
    },
    {
      title: 'keeps its subscribers after it is closed and reopened',
      async run(bench) {
        const listener = new Listener(bench.adapter);
        await bench.adapter.close();
        await bench.adapter.open();
        const id = await bench.add();
        await bench.take();
        await bench.adapter.cancel(id);
        await listener.until(1);
      },
    },
  ],
};

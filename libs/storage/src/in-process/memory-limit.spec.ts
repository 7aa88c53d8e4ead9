import assert from 'node:assert/strict';
import { MemoryStorageAdapter } from '../adapters/memory/index.js';
import type { NewJob } from '../contract/index.js';

const KIB = 1024;
const job = (id: string, payload = 'x'.repeat(KIB)): NewJob => ({ id, queue: 'default', type: 'any', payload });

describe('the memory limit for jobs', () => {
  let adapter: MemoryStorageAdapter;
  beforeEach(async () => {
    adapter = new MemoryStorageAdapter({ maxMemoryBytes: 16 * KIB });
    await adapter.open();
  });
  afterEach(() => adapter.close());

  /** Returns the ids of all stored jobs. */
  const kept = async () => (await adapter.list({ limit: 1000 })).jobs.map(({ id }) => id);

  async function work(result: string | null): Promise<void> {
    const [lease] = await adapter.claim({ queue: 'default', limit: 1, owner: 'one', leaseMs: 1000 });
    assert.ok(lease);
    await adapter.ack(lease, result);
  }

  it('makes the storage delete finished jobs, oldest first, however recent they are', async () => {
    for (let n = 10; n < 60; n++) {
      await adapter.enqueue([job(`j${n}`)]);
      await work(null);
    }
    const ids = await kept();
    expect(ids.length).toBeLessThan(16);
    expect(ids).toEqual(Array.from({ length: ids.length }, (_, i) => `j${60 - ids.length + i}`));
  });

  it('spares a quiet queue that has its own retention', async () => {
    const noLimit = { keepFinishedMs: 0, keepFinished: 0, keepDeadMs: 0 };
    await adapter.prune({ ...noLimit, queues: { audit: noLimit } });
    await adapter.enqueue([{ ...job('audited'), queue: 'audit' }]);
    await adapter.cancel('audited');
    for (let n = 10; n < 60; n++) {
      await adapter.enqueue([job(`j${n}`)]);
      await work(null);
    }
    expect(await kept()).toContain('audited');
    expect(await kept()).not.toContain('j10');
  });

  it('counts steps and outcomes until their job is deleted', async () => {
    await adapter.enqueue([job('parent', '{}')]);
    const [lease] = await adapter.claim({ queue: 'default', limit: 1, owner: 'one', leaseMs: 1000 });
    await adapter.save(lease!, 'step', 's'.repeat(6 * KIB));
    await adapter.enqueue([{ ...job('child', '{}'), parent: 'parent' }], { lease });
    await work('r'.repeat(6 * KIB));
    const large = job('large', 'x'.repeat(6 * KIB));
    await expect(adapter.enqueue([large])).rejects.toMatchObject({ code: 'storage_full' });
    await adapter.ack(lease!);
    await adapter.enqueue([large, { ...large, id: 'larger' }]);
    expect(await kept()).toEqual(['large', 'larger']);
  });

  it('counts results too', async () => {
    for (let n = 10; n < 30; n++) {
      await adapter.enqueue([job(`j${n}`, '{}')]);
      await work('r'.repeat(4 * KIB));
    }
    expect((await kept()).length).toBeLessThan(4);
  });

  it('rejects jobs that do not fit, and batches as a whole, and accepts them again after others have finished', async () => {
    const refused = expect.objectContaining({ code: 'storage_full' });
    await adapter.enqueue(Array.from({ length: 8 }, (_, n) => job(`a${n}`)));
    await expect(adapter.enqueue(Array.from({ length: 8 }, (_, n) => job(`b${n}`)))).rejects.toEqual(refused);
    expect(await kept()).toHaveLength(8);
    while ((await adapter.counts()).ready > 0) await work(null);
    await adapter.enqueue(Array.from({ length: 8 }, (_, n) => job(`b${n}`)));
    expect((await kept()).filter((id) => id.startsWith('b'))).toHaveLength(8);
  });

  it('counts log lines and errors too', async () => {
    for (let n = 10; n < 60; n++) {
      await adapter.enqueue([job(`j${n}`, '{}')]);
      const [lease] = await adapter.claim({ queue: 'default', limit: 1, owner: 'one', leaseMs: 1000 });
      await adapter.extend([{ lease: lease!, log: Array<string>(20).fill('l'.repeat(100)) }], 1000);
      await adapter.ack(lease!);
    }
    expect((await kept()).length).toBeLessThan(8);
  });

  it('counts characters beyond Latin-1 twice', async () => {
    const most = async (character: string) => {
      let count = 0;
      const next = () => adapter.enqueue([job(`${character.charCodeAt(0)}-${count}`, character.repeat(KIB))]);
      for (;;) {
        try {
          await next();
          count++;
        } catch {
          break;
        }
      }
      for (const id of await kept()) await adapter.cancel(id);
      return count;
    };
    const latin = await most('x');
    const chinese = await most('\u6f22');
    expect(chinese).toBeLessThan(0.7 * latin);
  });

  it('does not reject a repeated request, which needs no memory', async () => {
    const first = { ...job('first'), fingerprint: 'same' };
    await adapter.enqueue([first]);
    await adapter.enqueue(Array.from({ length: 9 }, (_, n) => job(`a${n}`)));
    await expect(adapter.enqueue([job('one-more', 'x'.repeat(8 * KIB))])).rejects.toMatchObject({ code: 'storage_full' });
    expect(await adapter.enqueue([first])).toMatchObject([{ id: 'first', created: false }]);
  });

  it('deletes no jobs if that would not free enough memory', async () => {
    await adapter.enqueue([job('done')]);
    await work('its result');
    await adapter.enqueue(Array.from({ length: 8 }, (_, n) => job(`a${n}`)));
    await expect(adapter.enqueue(Array.from({ length: 8 }, (_, n) => job(`b${n}`)))).rejects.toMatchObject({ code: 'storage_full' });
    expect(await adapter.get('done')).toMatchObject({ result: 'its result' });
  });
});

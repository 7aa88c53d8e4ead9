import assert from 'node:assert/strict';
import type { JobRecord } from '@orchd/storage';

type Fate = 'sent' | 'acked' | 'refused' | 'unknown';

/** What a client knows about one job: its request, the response, and what it has read since. */
interface Line {
  readonly payload: string;
  fate: Fate;
  seen: JobRecord | null;
  /** The highest epoch a handler was given. */
  delivered: number;
}

/** Returns the result of a delivery. Half of the results are large enough to be kept on disk. */
export function resultOf(id: string, epoch: number): object {
  return { epoch, text: /[02468]$/.test(id) ? `${id} ž`.repeat(30) : '' };
}

/** The client's record of a round. It is updated before every request and after every response, and later compared with the storage. */
export class SimulatedLedger {
  readonly #lines = new Map<string, Line>();

  get size(): number {
    return this.#lines.size;
  }

  ids(): string[] {
    return [...this.#lines.keys()];
  }

  sent(id: string, payload: string): void {
    this.#lines.set(id, { payload, fate: 'sent', seen: null, delivered: 0 });
  }

  /** Records a response. The response to a repeated request does not override an earlier one. */
  answered(id: string, fate: Exclude<Fate, 'sent'>): void {
    const line = this.#lines.get(id)!;
    if (line.fate === 'acked' || (line.fate === 'unknown' && fate === 'refused')) return;
    line.fate = fate;
  }

  /** A call that is pending when the process dies never gets a response. */
  hungUp(): void {
    for (const line of this.#lines.values()) if (line.fate === 'sent') line.fate = 'unknown';
  }

  /** Records that a handler started. Epochs must increase with every delivery, even across crashes (I4). */
  delivered(id: string, epoch: number): void {
    const line = this.#lines.get(id);
    assert.ok(line, `a handler got ${id}, which nobody has sent`);
    assert.ok(epoch > line.delivered, `${id} is delivered with epoch ${epoch} after ${line.delivered} (I4)`);
    line.delivered = epoch;
  }

  /** Whether the job was acknowledged or shown, after which it must never disappear. */
  isKnown(id: string): boolean {
    const { fate, seen } = this.#lines.get(id)!;
    return fate === 'acked' || seen !== null;
  }

  /** Records the result of a read, which is either a job or its absence. */
  shown(id: string, record: JobRecord | null): void {
    const line = this.#lines.get(id)!;
    const before = line.seen;
    if (record === null) {
      assert.ok(line.fate !== 'acked', `${id} was acknowledged and is gone (I1)`);
      assert.equal(before, null, `${id} was shown and is gone (R14)`);
      return;
    }
    assert.ok(line.fate !== 'refused', `${id} was refused and is there all the same (R15)`);
    assert.equal(record.payload, line.payload, `${id} has the payload that was sent`);
    if (record.state === 'done') {
      assert.equal(record.result, JSON.stringify(resultOf(id, record.epoch)), `${id} has the result of the delivery that counts (I4)`);
    }
    if (before !== null) {
      assert.ok(record.epoch >= before.epoch, `the epoch of ${id} went from ${before.epoch} to ${record.epoch} (I4)`);
      if (before.state === 'done') {
        assert.equal(record.state, 'done', `${id} was shown done and is ${record.state} (I3)`);
        assert.equal(record.epoch, before.epoch, `${id} was done twice (I4)`);
      }
    }
    line.seen = record;
  }
}

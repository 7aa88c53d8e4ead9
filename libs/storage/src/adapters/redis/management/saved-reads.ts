import { CommandBatcher, ConcurrencyLimiter } from '../../../batching/command-batcher.js';
import type { CheckedSignalQuery, SavedPage, SavedQuery, StoredSignal } from '../../../contract/index.js';
import { startOfStep } from '../../../shared-rules/saved-values.js';
import { translate } from '../connection/reply-errors.js';
import { saved } from '../lua/saved.lua.js';
import type { Script, ScriptRunner } from '../lua/script.js';
import { readSignals } from '../lua/signals.lua.js';
import { decodeSaved, nameRange } from '../schema/record-codec.js';

const READS_PER_CALL = 64;
/** A reply has at most about 1 MiB, plus one value. */
const MAX_IN_FLIGHT = 4;

type SavedReply = readonly [name: string, stored: string, note: string, bytes?: string];
type SignalReply = readonly [seq: string, at: string, name: string, key: string, text: string];

/** Reads saved values and signals. Concurrent reads share a call, and none waits for the listings of an operator. */
export class SavedReads {
  readonly #limiter = new ConcurrencyLimiter(() => MAX_IN_FLIGHT);
  readonly #values = this.#batcherOf(saved);
  readonly #signals = this.#batcherOf(readSignals);

  constructor(private readonly runner: ScriptRunner) {}

  async saved(id: string, { of, prefix, cursor, limit, maxBytes }: Required<SavedQuery>): Promise<SavedPage> {
    const args = [id, of, ...nameRange(prefix, cursor), String(limit), String(maxBytes)];
    const [page, hasMore] = (await this.#values.push(args)) as [SavedReply[], number];
    const values = page.map(([name, stored, note, bytes]) => {
      const value = decodeSaved(of, name, stored, note);
      return bytes === undefined ? value : startOfStep(value, Number(bytes));
    });
    return { values, nextCursor: hasMore === 1 ? (values.at(-1)?.name ?? null) : null };
  }

  /** Large signals take several script calls. */
  async signals(id: string, query: CheckedSignalQuery): Promise<StoredSignal[]> {
    const found: StoredSignal[] = [];
    for (;;) {
      const position = [found.at(-1)?.seq ?? 0, query.limit - found.length];
      const args = [id, query.name ?? '', query.seq ?? '', ...position, query.brief ? 1 : 0, ...query.except];
      const [page, hasMore] = (await this.#signals.push(args.map(String))) as [SignalReply[], number];
      for (const [seq, at, name, key, text] of page) found.push({ seq: Number(seq), at: Number(at), name, key: key || null, text });
      if (hasMore === 0) return found;
    }
  }

  async idle(): Promise<void> {
    await Promise.all([this.#values.idle(), this.#signals.idle()]);
  }

  /** @param script was assembled by `sharedRead` */
  #batcherOf(script: Script): CommandBatcher<readonly string[], unknown> {
    const send = async (reads: readonly (readonly string[])[]): Promise<unknown[]> => {
      const args = reads.flatMap((read) => [String(read.length), ...read]);
      const replies = (await this.runner.run(script, args)) as unknown[];
      return replies.map((reply) => (reply instanceof Error ? translate(reply, 'read') : reply));
    };
    const isPostponed = (reply: unknown): boolean => reply === undefined;
    return new CommandBatcher({ send, isPostponed, limiter: this.#limiter, limit: READS_PER_CALL, isEager: true });
  }
}

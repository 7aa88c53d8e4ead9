import { OrchdError } from '../contract/index.js';
import { realClock, setImmediate } from '../runtime/real-time.js';

export interface BatcherOptions<Op, Reply> {
  /**
   * Sends the ops as one command, and resolves with their replies in order. A reply that is an `Error` fails only its own op.
   *
   * @param follows true if an earlier batch is still unanswered
   */
  readonly send: (ops: readonly Op[], follows: boolean) => Promise<readonly (Reply | Error)[]>;
  /** The maximum weight of a batch. A heavier op is sent alone. */
  readonly limit: number;
  /** Returns how much an op counts towards `limit`. Default: 1. */
  readonly weigh?: (op: Op) => number;
  /** Ops with the same key are sent in separate batches, in order. */
  readonly keyOf?: (op: Op) => string;
  /** Recognizes the reply of an op that did not run, because earlier ops filled the reply. It returns to the front of the line. */
  readonly isPostponed?: (reply: Reply) => boolean;
  /** Once an op is postponed, nothing is sent until all batches are answered. The server must postpone those that follow the op. */
  readonly isOrdered?: boolean;
  /** Returns how many of the waiting ops, at least one, form the first of two concurrent batches. Default: half of them. */
  readonly firstHalf?: (ops: readonly Op[]) => number;
  /**
   * Sends an op at once if the batcher is idle and its last op was alone, because a sequential caller has no calls to share with. Do not
   * set this for acks and claims, which must wait for each other (ADR 0061).
   */
  readonly isEager?: boolean;
  /** A lighter batch is not split in two, because that would cost more than it gains. Default: 8. */
  readonly halveFrom?: number;
  /** Several batchers can share a limiter. By default, one batch is in flight at a time. */
  readonly limiter?: ConcurrencyLimiter;
  /** New ops fail with `storage_busy` and this message while an earlier one has waited longer than `afterMs` to be sent. */
  readonly busy?: { readonly afterMs: number; readonly message: string } | undefined;
}

interface Waiting<Op, Reply> {
  readonly sinceMs: number;
  /** The position of the op in the order of arrival. */
  readonly position: number;
  /** The last position when the op was first postponed. Later ops stay out of its batch, or the server could prefer them forever. */
  lastCompanion?: number;
  readonly op: Op;
  readonly resolve: (reply: Reply) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * Collects the ops that arrive in one turn of the event loop, or until the limiter admits a command, and sends them together in order of
 * arrival. Many callers share one round trip and one disk flush, and a busy server receives fewer commands.
 */
export class CommandBatcher<Op, Reply> {
  readonly #limiter: ConcurrencyLimiter;
  readonly #weigh: (op: Op) => number;
  #waiting: Waiting<Op, Reply>[] = [];
  /** The ops before this index have been sent. They are removed in bulk, so that a long queue is not copied for each batch. */
  #first = 0;
  #inFlight = 0;
  #scheduled = false;
  /** True if the last op arrived while no other op was waiting or in flight. */
  #wasAlone = false;
  /** True while this batcher waits for the limiter. */
  #entering = false;
  #arrivals = 0;
  #unanswered = 0;
  /** The postponed ops that have not returned to the line yet, in the order in which they were sent. */
  readonly #postponed: Waiting<Op, Reply>[] = [];
  readonly #onIdle: (() => void)[] = [];

  constructor(private readonly options: BatcherOptions<Op, Reply>) {
    this.#limiter = options.limiter ?? new ConcurrencyLimiter(() => 1);
    this.#weigh = options.weigh ?? (() => 1);
  }

  push(op: Op): Promise<Reply> {
    const { busy, isEager = false } = this.options;
    const sinceMs = realClock.monoMs();
    const oldestMs = this.#waiting[this.#first]?.sinceMs ?? sinceMs;
    if (busy !== undefined && sinceMs - oldestMs > busy.afterMs) return Promise.reject(new OrchdError('storage_busy', busy.message));
    return new Promise<Reply>((resolve, reject) => {
      const isSequential = isEager && this.#wasAlone && this.isIdle;
      this.#wasAlone = this.isIdle;
      this.#waiting.push({ sinceMs, position: ++this.#arrivals, op, resolve, reject });
      if (isSequential) return this.#enter();
      if (this.#scheduled) return;
      this.#scheduled = true;
      setImmediate(this.#flush);
    });
  }

  get isIdle(): boolean {
    return this.#inFlight === 0 && this.#first === this.#waiting.length;
  }

  idle(): Promise<void> {
    if (this.isIdle) return Promise.resolve();
    return new Promise((resolve) => this.#onIdle.push(resolve));
  }

  readonly #flush = (): void => {
    this.#scheduled = false;
    this.#enter();
  };

  #enter(): void {
    if (this.#entering || this.#postponed.length > 0 || this.#first === this.#waiting.length) return;
    this.#entering = true;
    this.#limiter.enter(this.#send);
  }

  readonly #send = async (): Promise<void> => {
    this.#entering = false;
    // An op was postponed while this batch waited for the limiter.
    if (this.#postponed.length > 0) return this.#limiter.leave();
    this.#inFlight++;
    const batch = this.#take();
    const { isOrdered = false, isPostponed } = this.options;
    const ops = batch.map(({ op }) => op);
    const sent = this.options.send(ops, this.#unanswered++ > 0);
    // The next batch is sent before the callers receive these replies, so that the server is busy while they decode them.
    const answered = (isPostponed ? sent.then((replies) => this.#setAside(batch, replies)) : sent).finally(() => {
      this.#unanswered--;
      if (this.#postponed.length > 0 && (!isOrdered || this.#unanswered === 0))
        this.#waiting.splice(this.#first, 0, ...this.#postponed.splice(0));
      // Ops of this turn wait for their flush, so that they do not overtake earlier ops of another batcher.
      if (isPostponed && !this.#scheduled) this.#enter();
      this.#limiter.leave();
    });
    this.#enter();
    try {
      const replies = await answered;
      batch.forEach(({ resolve, reject }, i) => {
        const reply = replies[i]!;
        if (reply instanceof Error) reject(reply);
        else if (!isPostponed?.(reply)) resolve(reply);
      });
    } catch (error) {
      for (const { reject } of batch) reject(error);
    }
    this.#inFlight--;
    if (this.isIdle) for (const resolve of this.#onIdle.splice(0)) resolve();
  };

  #setAside(batch: readonly Waiting<Op, Reply>[], replies: readonly (Reply | Error)[]): readonly (Reply | Error)[] {
    const postponed = batch.filter((_, i) => !(replies[i] instanceof Error) && this.options.isPostponed!(replies[i] as Reply));
    for (const waiting of postponed) waiting.lastCompanion ??= this.#arrivals;
    this.#postponed.push(...postponed);
    return replies;
  }

  /** Takes the waiting ops up to the limit, or half of them if that puts two commands in flight. */
  #take(): Waiting<Op, Reply>[] {
    const { limit, keyOf } = this.options;
    const count = this.#waiting.length - this.#first;
    const end = this.#first + (this.#limiter.shouldSplit && this.#isWorthHalving() ? this.#firstHalf(count) : count);
    const batch: Waiting<Op, Reply>[] = [];
    const postponed: Waiting<Op, Reply>[] = [];
    const keys = new Set<string>();
    const { lastCompanion = Infinity } = this.#waiting[this.#first]!;
    for (let weight = 0; this.#first < end; this.#first++) {
      const next = this.#waiting[this.#first]!;
      weight += this.#weigh(next.op);
      if ((weight > limit && batch.length > 0) || next.position > lastCompanion) break;
      const key = keyOf?.(next.op);
      if (key !== undefined && keys.has(key)) postponed.push(next);
      else batch.push(next);
      if (key !== undefined) keys.add(key);
    }
    for (const waiting of postponed.reverse()) this.#waiting[--this.#first] = waiting;
    if (this.#first >= this.#waiting.length / 2) {
      this.#waiting = this.#waiting.slice(this.#first);
      this.#first = 0;
    }
    return batch;
  }

  #firstHalf(count: number): number {
    return this.options.firstHalf?.(this.#waiting.slice(this.#first).map(({ op }) => op)) ?? Math.ceil(count / 2);
  }

  #isWorthHalving(): boolean {
    const { halveFrom = 8 } = this.options;
    let weight = 0;
    for (let at = this.#first; at < this.#waiting.length; at++) {
      weight += this.#weigh(this.#waiting[at]!.op);
      if (weight >= halveFrom) return true;
    }
    return false;
  }
}

type Send = () => Promise<unknown>;

/** Limits the commands in flight, and admits them in order of arrival. */
export class ConcurrencyLimiter {
  readonly #waiting: Send[] = [];
  #inFlight = 0;

  /** @param splits Returns whether a lone batch is split in two. By default it is split if the limit is two. */
  constructor(
    private readonly maxInFlight: () => number,
    private readonly splits = (): boolean => maxInFlight() === 2,
  ) {}

  /**
   * Whether the command that is about to be sent should leave half of its work to a second one. The server then works
   * on one half while this process handles the replies to the other.
   */
  get shouldSplit(): boolean {
    return this.#inFlight === 1 && this.splits();
  }

  /** Calls `send` as soon as the limit allows, possibly at once. `send` must call `leave` when its reply arrives. */
  enter(send: Send): void {
    this.#waiting.push(send);
    this.#admit();
  }

  run<T>(call: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.enter(() =>
        call()
          .finally(() => this.leave())
          .then(resolve, reject),
      );
    });
  }

  leave(): void {
    this.#inFlight--;
    this.#admit();
  }

  #admit(): void {
    while (this.#waiting.length > 0 && this.#inFlight < this.maxInFlight()) {
      this.#inFlight++;
      void this.#waiting.shift()!();
    }
  }
}

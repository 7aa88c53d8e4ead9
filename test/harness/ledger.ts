/**
 * A `sent` job is in flight. An `acked` job must exist exactly once, and a `refused` job must not exist. An `unknown` job may or may not exist
 * until a retry with the same key is acknowledged.
 */
export type Standing = 'sent' | 'acked' | 'refused' | 'unknown';

/** A job that a client submitted with a unique key. */
export interface Submission {
  readonly key: string;
  readonly body: Readonly<Record<string, unknown>>;
  /** Jobs of the same batch share this number, and must be stored together or not at all. */
  readonly batch: number;
  standing: Standing;
  /** The job id from the acknowledgement. */
  id: string | null;
}

/**
 * Records what a client knows about its jobs. It is updated before each request and after each response, so it always covers everything that
 * the service may have stored.
 */
export class Ledger {
  readonly #submissions = new Map<string, Submission>();
  readonly #acked: Submission[] = [];
  #batches = 0;
  #answers = 0;
  readonly #listeners = new Set<() => void>();

  /** @param name Must be unique among the ledgers of one storage. */
  constructor(private readonly name: string) {}

  get submissions(): Iterable<Submission> {
    return this.#submissions.values();
  }

  /** The acknowledged submissions, in the order of their first acknowledgement. */
  get allAcked(): readonly Submission[] {
    return this.#acked;
  }

  /** The number of requests that have completed or failed. */
  get answers(): number {
    return this.#answers;
  }

  get(key: string): Submission | undefined {
    return this.#submissions.get(key);
  }

  with(...standings: Standing[]): Submission[] {
    return [...this.#submissions.values()].filter(({ standing }) => standings.includes(standing));
  }

  /** Call this before sending the request. */
  sent(bodies: readonly Readonly<Record<string, unknown>>[]): Submission[] {
    const batch = ++this.#batches;
    return bodies.map((body) => {
      const key = `${this.name}-${this.#submissions.size}`;
      const submission: Submission = { key, body, batch, standing: 'sent', id: null };
      this.#submissions.set(key, submission);
      return submission;
    });
  }

  acked(submissions: readonly Submission[], ids: readonly string[]): void {
    for (const [index, submission] of submissions.entries()) {
      if (submission.standing !== 'acked') this.#acked.push(submission);
      submission.standing = 'acked';
      submission.id = ids[index]!;
    }
    this.#answered();
  }

  /** A rejected retry does not change the outcome of the first request. */
  refused(submissions: readonly Submission[]): void {
    for (const submission of submissions) if (submission.standing === 'sent') submission.standing = 'refused';
    this.#answered();
  }

  unknown(submissions: readonly Submission[]): void {
    for (const submission of submissions) if (submission.standing === 'sent') submission.standing = 'unknown';
    this.#answered();
  }

  /** Resolves after `n` more responses, or earlier if `givenUp` resolves. */
  async answered(n: number, givenUp: Promise<unknown>): Promise<void> {
    const target = this.#answers + n;
    let over = false;
    void givenUp.then(() => {
      over = true;
      this.#notify();
    });
    while (this.#answers < target && !over) await new Promise<void>((resolve) => this.#listeners.add(resolve));
  }

  #answered(): void {
    this.#answers++;
    this.#notify();
  }

  #notify(): void {
    for (const resolve of this.#listeners) resolve();
    this.#listeners.clear();
  }
}

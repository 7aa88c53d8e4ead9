import type { JobRecord } from '../../../contract/index.js';
import { translate } from '../connection/reply-errors.js';
import { getWithChildren } from '../lua/saved.lua.js';
import type { ScriptRunner } from '../lua/script.js';
import { decodeRecord, type JobReply } from '../schema/record-codec.js';

/** Only the count is limited. If a large reply were cut short, later commands would overtake the reads that have to be repeated. */
const MAX_IDS = 64;
/** This many concurrent reads are sent separately, so that Redis works on one while this process decodes another. */
const UNSHARED_READS = 2;
/** Jobs with larger values are slower in a shared reply, and make the other reads time out. Sharing pauses after such a job. */
const LARGE_VALUE = 2 ** 16;

type Reply = readonly [JobReply, children?: [open: number, done: number, dead: number, cancelled: number]] | Error | null;

/** Reads the jobs that are requested together in one script call. Unlike a `CommandBatcher`, it never waits for the event loop or a reply. */
export class JobReader {
  readonly #ids: string[] = [];
  #pendingReads = 0;
  #readsSinceLargeJob = Infinity;
  #replies!: Promise<unknown>;
  #resolve!: (replies: Promise<unknown>) => void;

  constructor(private readonly runner: ScriptRunner) {}

  async get(id: string): Promise<JobRecord | null> {
    const isShared = ++this.#pendingReads > UNSHARED_READS && this.#readsSinceLargeJob >= MAX_IDS;
    const index = this.#ids.push(id) - 1;
    if (index === 0) this.#replies = new Promise((resolve) => (this.#resolve = resolve));
    if (!isShared || this.#ids.length === MAX_IDS) this.flush();
    // Fake timers can replace `queueMicrotask`, but not a promise.
    else if (index === 0) void Promise.resolve().then(() => this.flush());
    const reply = ((await this.#replies.finally(() => this.#pendingReads--)) as Reply[])[index];
    if (!reply) return null;
    if (reply instanceof Error) throw translate(reply, 'read');
    const [job, children] = reply;
    const record = decodeRecord(job);
    const isLarge = record.payload.length + (record.result?.length ?? 0) > LARGE_VALUE;
    this.#readsSinceLargeJob = isLarge ? 0 : this.#readsSinceLargeJob + 1;
    if (children === undefined) return record;
    const [open, done, dead, cancelled] = children;
    return { ...record, children: { open, done, dead, cancelled } };
  }

  /** Sends the waiting reads. Call this before any other command, so that the command cannot overtake them. */
  flush(): void {
    if (this.#ids.length > 0) this.#resolve(this.runner.run(getWithChildren, this.#ids.splice(0)));
  }
}

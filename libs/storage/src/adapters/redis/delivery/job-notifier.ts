import type { Clock, Lease } from '../../../contract/index.js';
import { nextTurn } from '../../../runtime/real-time.js';
import type { KeyNames } from '../schema/key-names.js';
import type { ReconnectingClient } from '../connection/reconnecting-client.js';
import type { Connection } from '../connection/connection.js';
import { isDenied } from '../connection/reply-errors.js';
import { InterruptibleSleep } from '../connection/interruptible-sleep.js';
import { interruptReads } from '../lua/session.lua.js';

/** The last entry of each stream of a queue. Any later entry is a new job. */
export type StreamEnds = readonly (readonly [priority: string, entry: string])[];

export interface NotifierOptions {
  /** A dedicated connection, because XREAD blocks it. */
  readonly blocking: ReconnectingClient;
  readonly commands: ReconnectingClient;
  readonly names: KeyNames;
  readonly clock: Clock;
  readonly onJobs: (queue: string) => void;
  readonly onAnyQueue: () => void;
  /** Called when a delayed job or a held group has become the earliest one. */
  readonly onDue: () => void;
  readonly onCancelRequested: (lease: Lease) => void;
}

/** How long one XREAD blocks. Repeating it detects a connection that has died silently. */
export const BLOCK_MS = 5000;
/** The pause after Redis has rejected an XREAD. */
const RETRY_MS = 1000;
/** The time that notified claims get to poll and, if they find nothing, to watch their streams again. */
const SETTLE_MS = 5;
/** CLIENT UNBLOCK is retried because the XREAD may not have reached Redis yet. */
const UNBLOCK = { tries: 10, pauseMs: 2 };
/** The number of entries that one XREAD returns per stream. */
const COUNT = 16;

type Entries = readonly (readonly [id: string, fields: readonly string[]])[];
type ReadReply = readonly (readonly [key: string, entries: Entries])[] | null;

/**
 * Reports when a queue may have jobs to claim. It runs a plain XREAD, which consumes nothing, on the control stream and on the streams that
 * claims are waiting for. A notification only makes a claim poll again, so a spurious one is harmless.
 */
export class JobNotifier {
  /** The watched streams by key, each with its queue and the last entry that is already known. */
  readonly #watched = new Map<string, { queue: string; after: string }>();
  #controlAfter = '0-0';
  #clientId = '';
  #readNumber = 0;
  #interruptedRead = 0;
  #keysBeingRead: Set<string> | null = null;
  #mayUnblock = true;
  readonly #sleep: InterruptibleSleep;
  #running = false;
  #loop: Promise<void> = Promise.resolve();

  constructor(private readonly options: NotifierOptions) {
    this.#sleep = new InterruptibleSleep(options.clock);
  }

  /** Does nothing if the notifier is running. A process that never claims does not need it. */
  start(): void {
    if (this.#running) return;
    this.#running = true;
    this.options.blocking.start();
    this.#loop = this.#run();
  }

  async stop(): Promise<void> {
    this.#running = false;
    this.#sleep.wake();
    await this.options.blocking.close();
    await this.#loop;
    this.#watched.clear();
  }

  /** Sets the position in the control stream. It takes effect on the first call, and after Redis has lost its streams. */
  setControlPosition(at: string): void {
    if (this.#controlAfter === '0-0' || isBefore(at, this.#controlAfter)) this.#controlAfter = at;
  }

  /** Watches the streams of a queue for entries after the given ones. */
  watch(queue: string, ends: StreamEnds): void {
    let unseen = false;
    for (const [priority, after] of ends) {
      const key = this.options.names.stream(queue, priority);
      this.#watched.set(key, { queue, after });
      unseen ||= this.#keysBeingRead !== null && !this.#keysBeingRead.has(key);
    }
    this.#sleep.wake();
    if (!unseen || this.#interruptedRead === this.#readNumber) return;
    this.#interruptedRead = this.#readNumber;
    // If this fails, the connection is lost, and the XREAD returns by itself.
    this.#interrupt(this.#readNumber).catch(() => undefined);
  }

  async #run(): Promise<void> {
    while (this.#running) {
      const connection = await this.options.blocking.connection();
      if (connection === null) return;
      try {
        this.#clientId = await this.#idOf(connection);
        // Jobs may have arrived while there was no connection.
        this.options.onAnyQueue();
        while (this.#running) if (this.#dispatch(await this.#read(connection))) await this.#letClaimsReturn();
      } catch {
        // The connection is lost or stuck, or a watched key is not a stream. Claims register their streams again when they next poll.
        this.#watched.clear();
        // Redis rejected the command, as it does while a slot migrates. An immediate reconnect would get the same reply.
        if (connection.isUsable && this.#running) await this.#sleep.wait(RETRY_MS);
        connection.drop();
        await connection.ended;
      }
    }
  }

  /** The next XREAD should include the queues of the notified claims. It also yields to the calls that their replies cause, which are urgent. */
  async #letClaimsReturn(): Promise<void> {
    // A reply can arrive after `stop` has woken the sleep.
    if (this.#running) await this.#sleep.wait(SETTLE_MS);
    await nextTurn();
  }

  async #idOf(connection: Connection): Promise<string> {
    try {
      return String(await connection.call('client', 'id'));
    } catch (error) {
      if (!connection.isUsable) throw error;
      this.#mayUnblock = false;
      return '';
    }
  }

  async #read(connection: Connection): Promise<ReadReply> {
    const keys = [...this.#watched.keys()];
    const afters = [...this.#watched.values()].map(({ after }) => after);
    this.#readNumber++;
    this.#keysBeingRead = new Set(keys);
    try {
      const streams = [this.options.names.control, ...keys, this.#controlAfter, ...afters];
      return (await connection.call('xread', 'COUNT', String(COUNT), 'BLOCK', String(BLOCK_MS), 'STREAMS', ...streams)) as ReadReply;
    } finally {
      this.#keysBeingRead = null;
    }
  }

  /** Notifies the queues with new entries, and stops watching them until a claim finds them empty. Returns whether there were any. */
  #dispatch(reply: ReadReply): boolean {
    const queues = new Set<string>();
    for (const [key, entries] of reply ?? []) {
      if (key === this.options.names.control) {
        for (const [id, fields] of entries) this.#handleControl(id, fields);
        continue;
      }
      const watched = this.#watched.get(key);
      if (watched !== undefined) queues.add(watched.queue);
    }
    for (const [key, { queue }] of this.#watched) if (queues.has(queue)) this.#watched.delete(key);
    for (const queue of queues) this.options.onJobs(queue);
    return queues.size > 0;
  }

  #handleControl(id: string, [kind, subject = '', , epoch = '']: readonly string[]): void {
    this.#controlAfter = id;
    if (kind === 'cancel') this.options.onCancelRequested({ id: subject, epoch: Number(epoch) });
    else if (kind === 'lane') this.options.onJobs(subject);
    else if (kind === 'due') this.options.onDue();
  }

  /** Interrupts the blocked XREAD, so that the next one includes the newly watched streams. */
  async #interrupt(readNumber: number): Promise<void> {
    const { commands, clock } = this.options;
    const isBlocked = (): boolean => this.#running && this.#keysBeingRead !== null && this.#readNumber === readNumber;
    for (let i = 0; i < UNBLOCK.tries && isBlocked(); i++) {
      if (!this.#mayUnblock) break;
      try {
        if ((await commands.call('client', 'unblock', this.#clientId)) === 1) return;
      } catch (error) {
        if (!isDenied(error)) throw error;
        this.#mayUnblock = false;
      }
      await new Promise<void>((resolve) => clock.setTimer(UNBLOCK.pauseMs, resolve));
    }
    // This is the last resort, because it is a write and interrupts all processes.
    if (isBlocked()) await commands.run(interruptReads, []);
  }
}

/** An entry id consists of milliseconds and a sequence number. */
function isBefore(entry: string, other: string): boolean {
  const [ms = 0, count = 0] = entry.split('-').map(Number);
  const [otherMs = 0, otherCount = 0] = other.split('-').map(Number);
  return ms < otherMs || (ms === otherMs && count < otherCount);
}

import { createHash, randomBytes } from 'node:crypto';
import { CommandBatcher } from '../../../batching/command-batcher.js';
import { BroadcastListeners, type Broadcast, type BroadcastListener } from '../../../contract/index.js';
import type { JobNotifier } from '../delivery/job-notifier.js';
import type { Run } from './postgres-connections.js';
import { prepare } from './statement.sql.js';

/** Sends the messages in $2 to the channels in $1. Notifications are not stored, so the commit need not wait for the disk. */
const BROADCAST = prepare('orchd_broadcast', 'write').as(`
SELECT count(pg_notify(channel, payload)), set_config('synchronous_commit', 'off', true)
FROM unnest($1::text[], $2::text[]) AS message (channel, payload)`);

/** The arguments of `pg_notify`. */
export type Notification = readonly [channel: string, payload: string];

const MESSAGES_PER_STATEMENT = 200;

/**
 * Sends broadcasts with `NOTIFY`, in batches (R33). The listeners of this process receive a message directly, which also works behind a pooler.
 * A payload starts with the sender and a tag, because PostgreSQL drops equal notifications of one transaction.
 */
export class Broadcaster {
  readonly #sender = randomBytes(8).toString('hex');
  readonly #listeners = new BroadcastListeners();
  readonly #batcher = new CommandBatcher<Broadcast, Broadcast>({
    send: (messages) => this.#sendAll(messages),
    limit: MESSAGES_PER_STATEMENT,
  });

  constructor(
    private readonly run: Run,
    private readonly notifier: JobNotifier,
    private readonly schema: string,
  ) {}

  async send(channel: string, text: string): Promise<void> {
    await this.#batcher.push({ channel, text });
  }

  /** @param tag differs between the messages of one statement, and contains no space */
  encode({ channel, text }: Broadcast, tag: string | number): Notification {
    return [this.#serverChannel(channel), `${this.#sender}${tag} ${text}`];
  }

  /** Call this when a statement has sent the message. */
  onSent({ channel, text }: Broadcast): void {
    this.#listeners.deliver(channel, text);
  }

  async listen(channel: string, listener: BroadcastListener): Promise<() => void> {
    const remove = this.#listeners.add(channel, listener);
    await this.notifier.listen(this.#serverChannel(channel), (payload) => {
      if (payload.startsWith(this.#sender)) return;
      this.#listeners.deliver(channel, payload.slice(payload.indexOf(' ') + 1));
    });
    return () => {
      remove();
      if (!this.#listeners.channels().includes(channel)) this.notifier.unlisten(this.#serverChannel(channel));
    };
  }

  idle(): Promise<void> {
    return this.#batcher.idle();
  }

  async #sendAll(messages: readonly Broadcast[]): Promise<readonly Broadcast[]> {
    const notifications = messages.map((message, i) => this.encode(message, i));
    await this.run(BROADCAST, [notifications.map(([channel]) => channel), notifications.map(([, payload]) => payload)]);
    for (const message of messages) this.onSent(message);
    return messages;
  }

  /** The names of a schema and a channel together can exceed PostgreSQL's limit of 63 bytes. */
  #serverChannel(channel: string): string {
    return `${this.schema}.${createHash('sha256').update(channel).digest('hex').slice(0, 16)}`;
  }
}

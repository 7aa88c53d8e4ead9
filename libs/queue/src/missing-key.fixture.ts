import type { JobRecord, StorageAdapter } from '@orchd/storage';
import { MemoryStorageAdapter } from '@orchd/storage/memory';
import { ManualClock } from '@orchd/storage/testing';
import { createQueue, type CreateQueueOptions, type Queue } from './standalone/create-queue.js';
import { turns, until } from './worker-pool/pool.fixture.js';

const OLD_KEY = Buffer.alloc(32, 1).toString('base64');
const NEW_KEY = Buffer.alloc(32, 2).toString('base64');

/** The reasons why a process cannot read what another one has written. */
export const CAUSES = ['no keys', 'a missing key', 'damaged values'] as const;
export type Cause = (typeof CAUSES)[number];

export const PLACEHOLDER = '[cannot be decrypted]';
export const NAMES_THE_SETTING = { code: 'invalid_argument', field: 'encryptionKeys' };

/** Processes that share a memory storage and a manual clock. A keyed process reads everything, and a blind one cannot read what that writes. */
export class MixedFleet {
  readonly clock = new ManualClock();
  readonly storage = new MemoryStorageAdapter({ clock: this.clock });
  readonly warnings: string[] = [];
  readonly #queues: Queue[] = [];
  #newKeyId = '';

  constructor(private readonly cause: Cause) {}

  async keyed(options: CreateQueueOptions = {}): Promise<Queue> {
    const queue = await this.#start({ ...options, adapter: this.#connect(), encryptionKeys: [NEW_KEY, OLD_KEY] });
    this.#newKeyId = queue.internals.storage.capabilities.encryptionKeyIds![0]!;
    return queue;
  }

  blind(options: CreateQueueOptions = {}): Promise<Queue> {
    const encryptionKeys = { 'no keys': ['none'], 'a missing key': [OLD_KEY], 'damaged values': [OLD_KEY, NEW_KEY] }[this.cause];
    return this.#start({ ...options, adapter: this.#connect(this.cause === 'damaged values'), encryptionKeys });
  }

  /** Resolves with the stored job as soon as it has these fields. */
  async reaches(id: string, fields: Partial<JobRecord>): Promise<JobRecord> {
    let job!: JobRecord;
    const matches = (): boolean => Object.entries(fields).every(([name, value]) => Reflect.get(job, name) === value);
    await until(async () => Boolean((job = (await this.storage.get(id))!)) && matches(), JSON.stringify(fields)).catch((cause: unknown) => {
      throw new Error(`the job is ${JSON.stringify(job)}, after: ${this.warnings.join('\n')}`, { cause });
    });
    await turns();
    return job;
  }

  /** Advances the clock in small steps, so that every timer has its effect. */
  async pass(ms: number, stepMs = 1000): Promise<void> {
    for (let left = ms; left > 0; left -= stepMs) {
      this.clock.advance(stepMs);
      await turns(5);
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#queues.map((queue) => queue.close()));
    await this.storage.close();
  }

  async #start(options: CreateQueueOptions): Promise<Queue> {
    if (this.#queues.length === 0) await this.storage.open();
    const warn = (message: string): void => {
      this.warnings.push(message);
    };
    const log = { debug: (): void => undefined, warn, error: warn };
    const queue = await createQueue({ clock: this.clock, log, shutdownGraceMs: 0, ...options });
    this.#queues.push(queue);
    return queue;
  }

  /** The storage outlives each process. */
  #connect(damages = false): StorageAdapter {
    return new Proxy(this.storage, {
      get: (storage, name): unknown => {
        if (name === 'open' || name === 'close') return () => Promise.resolve();
        const member: unknown = Reflect.get(storage, name);
        if (typeof member !== 'function' || name === 'constructor') return member;
        return (...args: unknown[]): unknown => {
          const reply: unknown = member.apply(storage, args);
          return damages && reply instanceof Promise ? reply.then((value) => this.#damage(value)) : reply;
        };
      },
    });
  }

  #damage(value: unknown): unknown {
    if (typeof value === 'string') return value.replaceAll(`:${this.#newKeyId}:`, '$&AAAA');
    if (Array.isArray(value)) return value.map((item) => this.#damage(item));
    if (typeof value !== 'object' || value === null) return value;
    return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, this.#damage(field)]));
  }
}

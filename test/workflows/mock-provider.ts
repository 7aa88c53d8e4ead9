// The payment provider and the carrier of the guide's order. They keep books, fail, answer late and have outages.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import type { SeededRandom } from '../harness/seeded-random.js';

export const LATE_MS = 500;

export interface ProviderCall {
  readonly name: 'read' | 'charge' | 'ship' | 'stopShipment' | 'refundIfCharged' | 'askForReview' | 'reportWinner';
  readonly order: string;
  readonly key?: string;
  /** The worker that has made the call, or whose handler's process has. */
  readonly pid: number;
  /** The time on the machine's monotonic clock. */
  readonly sentAt: number;
}

/** The books of one order. The sets hold idempotency keys, so a repeat with another key counts twice. */
export class Account {
  readonly charges = new Set<unknown>();
  readonly parcels = new Set<unknown>();
  readonly refunds = new Set<unknown>();
  isAskedForReview = false;
  #stoppedAt = 0;
  #refundedAt = 0;

  /** Undoing also voids the requests that are still on their way. A request that is sent later takes effect, so that the books show it. */
  book({ name, key = Symbol(), sentAt }: Omit<ProviderCall, 'key'> & { key?: unknown }): boolean | null {
    if (name === 'charge' && sentAt > this.#refundedAt) this.charges.add(key);
    if (name === 'ship' && sentAt > this.#stoppedAt) this.parcels.add(key);
    if (name === 'askForReview') this.isAskedForReview = true;
    if (name === 'refundIfCharged') {
      this.#refundedAt = Math.max(this.#refundedAt, sentAt);
      if (this.charges.size > 0) this.refunds.add(key);
    }
    if (name !== 'stopShipment') return null;
    this.#stoppedAt = Math.max(this.#stoppedAt, sentAt);
    return this.parcels.size === 0;
  }
}

export interface Script {
  rejects(call: ProviderCall): boolean;
  /** Runs after the call has taken effect. The answer waits for it. */
  beforeAnswer(call: ProviderCall): Promise<void>;
}

export class MockProvider {
  readonly accounts = new Map<string, Account>();
  /** For each order, the winners of its race that any delivery has seen. */
  readonly winners = new Map<string, Set<unknown>>();
  state: 'flaky' | 'down' | 'healthy' = 'flaky';
  readonly #serving: Promise<unknown>[] = [];
  readonly #server = createServer((request, response) => {
    const call = JSON.parse(decodeURIComponent(request.url!.slice(1))) as ProviderCall;
    this.#serving.push(
      this.#serve(call).then((answer) => response.writeHead(answer === undefined ? 503 : 200).end(JSON.stringify(answer))),
    );
  });

  constructor(
    private readonly random: SeededRandom,
    private readonly script: Script,
  ) {}

  /** Resolves with the URL. */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Resolves when the calls that have arrived so far are in the books. */
  async idle(): Promise<void> {
    await Promise.all(this.#serving);
  }

  async close(): Promise<void> {
    this.#server.close().closeAllConnections();
    await once(this.#server, 'close');
  }

  /** Resolves with undefined if the call fails, which it can also do after it has taken effect. */
  async #serve(call: ProviderCall): Promise<unknown> {
    if (call.name === 'reportWinner') {
      this.winners.set(call.order, new Set(this.winners.get(call.order)).add(call.key));
      return null;
    }
    const happens = (probability: number): boolean => this.state === 'flaky' && this.random.next() < probability;
    if (this.state === 'down' || this.script.rejects(call) || happens(0.15)) return undefined;
    if (happens(0.1)) await setTimeout(LATE_MS);
    if (!this.accounts.has(call.order)) this.accounts.set(call.order, new Account());
    const answer = this.accounts.get(call.order)!.book(call);
    await this.script.beforeAnswer(call);
    if (happens(0.1)) await setTimeout(LATE_MS);
    return happens(0.15) ? undefined : answer;
  }
}

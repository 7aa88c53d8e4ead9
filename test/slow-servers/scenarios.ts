import { expect } from '@jest/globals';
import { setTimeout } from 'node:timers/promises';
import type { TcpProxy } from '../../libs/storage/src/outage/tcp-proxy.fixture.js';
import type { SeededRandom } from '../harness/index.js';
import type { Application } from './application.js';

/** A server, and what the scenarios need to know about it. */
export interface Site {
  readonly port: number;
  readonly settings: (proxyPort: number) => object;
  /** How long the adapter waits for a reply. */
  readonly deadlineMs: number;
  /** Roughly how many requests a start takes. */
  readonly startRequests: number;
  readonly isPooler?: boolean;
  readonly flushScripts?: () => Promise<unknown>;
  readonly stop?: () => Promise<void>;
}

export interface Scene {
  readonly site: Site;
  readonly proxy: TcpProxy;
  readonly app: Application;
  readonly random: SeededRandom;
}

const HOUR_MS = 3_600_000;
const ATTEMPTS = 5;
/** A round has as many faults as deadlines fit into this time, and at least one in addition to the fault at the start. */
const ROUND_MS = 6000;

function passDeadline({ deadlineMs }: Site): Promise<void> {
  return setTimeout(deadlineMs + 300);
}

/** A loaded machine can spoil an attempt with a real timeout, whereas a defect spoils every attempt. */
async function inSomeAttempt(what: string, attempt: () => Promise<boolean>): Promise<void> {
  for (let i = 0; i < ATTEMPTS; i++) if (await attempt()) return;
  throw new Error(`in none of ${ATTEMPTS} attempts: ${what}`);
}

/** Makes calls overlap, so that a pool opens several connections. */
async function fillPool({ proxy, app }: Scene): Promise<void> {
  await app.store();
  proxy.hold(({ text }) => text.includes('overlap'));
  await Promise.all([
    ...Array.from({ length: 7 }, () => app.enqueue(2, { payload: 'overlap' })),
    setTimeout(700).then(() => proxy.deliver()),
  ]);
}

/** Injects one fault into one of the next `range` requests or replies. The calls of `work` must finish before the network recovers. */
async function withFault({ site, proxy, app, random }: Scene, range: number, work: () => Promise<unknown>): Promise<void> {
  const [fault, target] = [random.pick(['late', 'silent', 'blocked']), random.pick(['request', 'reply'])];
  let left = random.between(1, range);
  proxy.hold(({ kind, text }) => {
    if (kind !== target || --left !== 0) return false;
    app.history += `fault: ${fault} at the ${kind} ${JSON.stringify(text.slice(0, 120))}\n`;
    return true;
  });
  let hasFinished = false;
  async function delay(): Promise<void> {
    await app.until('the fault occurs or the calls finish', () => proxy.isHolding || hasFinished);
    if (fault === 'blocked') await app.block(() => Promise.all([proxy.deliver(), passDeadline(site)]));
    else if (proxy.isHolding) await passDeadline(site);
  }
  await Promise.all([work().then(() => (hasFinished = true)), delay()]);
  if (fault === 'silent') proxy.discard();
  else await proxy.deliver();
}

export async function randomFaults(scene: Scene): Promise<void> {
  const { site, app, random } = scene;
  await withFault(scene, site.startRequests, () => app.open({ queues: { [app.queue]: { workers: 4 } }, leaseMs: 3000, retryCapMs: 1000 }));
  const expectedStates = new Map<string, string>();
  for (let spentMs = 0; spentMs < ROUND_MS; spentMs += site.deadlineMs) {
    const delayed = await app.store({ delayMs: HOUR_MS });
    async function cancel(): Promise<void> {
      const { code } = await app.call('cancel', delayed);
      if (code !== 'outcome_unknown') expectedStates.set(delayed, code ? 'delayed' : 'cancelled');
    }
    const choices = [() => app.enqueue(), () => app.enqueue(3), () => app.call('get', delayed), () => app.call('isReady')];
    const calls: (() => Promise<unknown>)[] = Array.from({ length: 7 }, () => random.pick(choices));
    calls.splice(random.between(0, calls.length), 0, cancel);
    if (random.next() < 0.5) await site.flushScripts?.();
    await withFault(scene, calls.length, async () => {
      while (calls.length > 0) await Promise.all(calls.splice(0, 2).map((call) => call()));
    });
  }
  await app.store();
  for (const { key, body } of app.ledger.allAcked) {
    if (!body.delayMs) await app.until(`${key} is done`, async () => (await app.get(key))?.state === 'done');
  }
  for (const [id, state] of expectedStates) expect(await app.get(id)).toMatchObject({ id, state });
}

export async function blockedEventLoop({ site, proxy, app }: Scene): Promise<void> {
  await app.open();
  async function enqueueWhileBlocked(prepare?: () => Promise<unknown>): Promise<boolean> {
    await app.store();
    await prepare?.();
    let used: number | undefined;
    proxy.hold(({ kind, text, connection }) => {
      if (kind === 'request' && text.includes('marker')) used = connection;
      return kind === 'reply' && connection === used;
    });
    let id: string | null | undefined;
    async function block(): Promise<void> {
      await app.until('the server replies or the call fails', () => proxy.isHolding || id !== undefined);
      await app.block(() => Promise.all([proxy.deliver(), passDeadline(site)]));
    }
    await Promise.all([app.enqueue(1, { payload: 'marker' }).then((result) => (id = result)), block()]);
    return id !== null && app.insist<boolean>('isReady');
  }
  if (site.flushScripts) await inSomeAttempt('the first use of a script succeeds', () => enqueueWhileBlocked(site.flushScripts));
  await inSomeAttempt('the call succeeds and the process stays ready', enqueueWhileBlocked);
}

export async function stalledServer(scene: Scene): Promise<void> {
  const { site, proxy, app } = scene;
  await app.open();
  const id = await app.store();
  await fillPool(scene);
  proxy.hold(({ kind }) => kind === 'request');
  const [claim] = await Promise.all([app.call('claim', { queue: app.queue, limit: 100, owner: 'test', leaseMs: HOUR_MS }), app.enqueue()]);
  expect(await app.enqueue()).toBeNull();
  await app.until('the process is not ready', async () => !(await app.insist('isReady')));
  await proxy.deliver();
  await app.store();
  // A busy pooler delays requests routinely, so there even a claim with an unknown outcome must not take jobs.
  if (site.isPooler || claim.code !== 'outcome_unknown') expect(await app.get(id)).toMatchObject({ state: 'ready' });
}

export async function silentConnections(scene: Scene): Promise<void> {
  const { proxy, app } = scene;
  await app.open();
  await inSomeAttempt('no old connection is used after the first timeout', async () => {
    await fillPool(scene);
    const lastSilent = proxy.connections;
    let isReused = false;
    proxy.hold(({ kind, text, connection }) => {
      // X is the message with which a client closes its connection to PostgreSQL.
      isReused ||= connection <= lastSilent && proxy.isAbandoned && kind === 'request' && !text.startsWith('X');
      return connection <= lastSilent;
    });
    await app.until('a job is accepted', async () => isReused || (await app.enqueue()));
    proxy.discard();
    return !isReused;
  });
}

export async function silentMigration({ proxy, app }: Scene): Promise<void> {
  proxy.hold(({ text }) => !proxy.isHolding && text.includes('CREATE SCHEMA'));
  await app.open();
  expect(proxy.isHolding).toBe(true);
  await proxy.deliver();
}

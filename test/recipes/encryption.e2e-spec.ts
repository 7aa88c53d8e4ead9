// Follows the guide to encryption with real services, whose deploys overlap while jobs keep arriving.
import { expect, it, jest } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createStorage } from 'orchd/storage';
import { Guide } from '../harness/guide.js';
import { command, describeWith, JobClient, listAll, ServiceFixture, type ServiceProcess } from '../harness/index.js';
import { REDIS, RedisFixture } from '../harness/redis.js';

jest.setTimeout(300_000);

const MAIN = join(import.meta.dirname, '../../dist/service/main.js');
const KEYS: Record<string, string> = { A: randomBytes(32).toString('base64'), B: randomBytes(32).toString('base64') };
const guide = new Guide('guides/encryption.md');
const services = new ServiceFixture();

/** Runs command lines of the guide, expects them to succeed, and resolves with their output. */
async function shell(lines: string, env: NodeJS.ProcessEnv, cwd?: string): Promise<string> {
  const script = `orchd() { "$NODE" "$MAIN" "$@"; }; ${lines}`;
  const child = services.launchBare({ command: ['sh', '-ec', script], flags: [], cwd, env: { NODE: process.execPath, MAIN, ...env } });
  if ((await child.exited).code !== 0) throw new Error(`${lines} failed: ${child.stderr}`);
  return child.stdout;
}

/** Returns the key lists in a row of the guide's table, such as `A,B`. */
function deploysOf(change: string): string[] {
  return Array.from(guide.quote(new RegExp(`^\\| ${change} +\\|(.*)$`, 'm')).matchAll(/`(.+?)`/g), ([, keys]) => keys!);
}

/** Writes the handlers. Each order sleeps between its steps, so that it can move to another process, and is entered in the ledger once. */
function writeHandlers(directory: string, ledger: string): void {
  const order = `
    import { appendFileSync } from 'node:fs';
    export const type = 'order';
    export async function handle({ payload }, ctx) {
      const card = await ctx.step('read', () => payload.card);
      await ctx.sleep('pause', 20);
      await ctx.step('charge', () => appendFileSync(${JSON.stringify(ledger)}, card + '\\n'));
      return { card };
    }`;
  writeFileSync(join(directory, 'order.mjs'), order);
  const shipment = `
    import { appendFileSync, existsSync } from 'node:fs';
    export const type = 'shipment';
    export async function handle({ payload }, ctx) {
      await ctx.step('charge', () => appendFileSync(${JSON.stringify(ledger)}, payload + '\\n'));
      if (payload === 'card-sleeping') await ctx.sleep('pack', 3_600_000);
      if (!existsSync(${JSON.stringify(`${ledger}.fixed`)})) throw new Error('no carrier');
    }`;
  writeFileSync(join(directory, 'shipment.mjs'), shipment);
  const rare = "export const type = 'report', options = { schedules: { rare: { cron: '0 0 29 2 *', payload: 'card-report' } } };";
  writeFileSync(join(directory, 'report.mjs'), `${rare} export function handle() {}`);
}

describeWith([command('openssl')], 'the first lines of the guide', () => {
  it('keep a payload out of the write-ahead log', async () => {
    const cwd = services.folder();
    const enqueue = `
      const queue = await (await import(process.env.ORCHD)).createQueue({ dataDir: 'data' });
      await queue.enqueue({ id: 'readable-id', type: 'order', payload: 'card-4242' });
      await queue.close();`;
    const env = { ORCHD: join(import.meta.dirname, '../../dist/queue/standalone/index.js'), SCRIPT: enqueue };
    const stored = await shell(
      `${guide.source(0, 'sh')} "$NODE" --input-type=module -e "$SCRIPT"; find data -type f -exec cat {} +`,
      env,
      cwd,
    );
    expect(stored).toContain('readable-id');
    expect(stored).not.toContain('card-4242');
  });
});

describeWith([REDIS], 'changing keys under load', () => {
  const redis = new RedisFixture();

  it('switches on, rotates and retires a key, and runs every job once', async () => {
    const handlers = services.folder();
    const ledger = join(services.folder(), 'ledger');
    writeHandlers(handlers, ledger);
    const flags = ['--port', '0', '--storage', 'redis', '--redis-url', redis.server.url, '--handlers', handlers];
    const started: ServiceProcess[] = [];
    const cards: string[] = [];

    function start(keys?: string, ...others: string[]): Promise<ServiceProcess> {
      const env = keys === undefined ? {} : { ORCHD_ENCRYPTION_KEYS: keys.replace(/[AB]/g, (name) => KEYS[name]!) };
      started.push(
        services.launchBare({ flags: [...flags, ...others, '--remote-types', 'order', '--queues', `default,own-${started.length}`], env }),
      );
      return started.at(-1)!.ready();
    }

    /** Sends orders to one service, and repeats and reads them at the other. Half of them go to a queue that only the other one serves. */
    function order(producer: ServiceProcess, reader: ServiceProcess): Promise<unknown> {
      const orders = Array.from({ length: 10 }, async (_, i) => {
        const queue = i % 2 ? 'default' : `own-${started.indexOf(reader)}`;
        const card = `card-${cards.length}`;
        cards.push(card);
        const request = { type: 'order', queue, payload: { card }, dedupe_key: `order-${cards.length}` };
        const id = await new JobClient(producer).accepted(request);
        expect(await reader.post('/jobs', request)).toMatchObject({ status: 200, body: { id } });
        const job = await new JobClient(reader).reached(id, 'done');
        expect(job).toMatchObject({ payload: { card }, result: { card }, error: null });
      });
      return Promise.all(orders);
    }

    let service = await start();
    async function deploy(keys: string): Promise<void> {
      const old = service;
      [service] = await Promise.all([start(keys), order(old, old)]);
      await Promise.all([order(old, service), order(service, old)]);
      await Promise.all([order(service, service), old.stop()]);
    }

    /** Runs a command that the guide gives in its text. */
    function follow(prefix: string, values: Record<string, string> = {}, { url } = service): Promise<string> {
      const line = guide.section('Retiring a key').quote(new RegExp(`\`(orchd ${prefix}[^\`]*)\``));
      const filled = line.replace(/\b[A-Z]+\b/g, (word) => values[word]!);
      return shell(filled.includes('--all') ? `${filled} --yes` : filled, { ORCHD_URL: url });
    }

    /** Resolves with the ids of the keys that the stored payloads and schedules need. */
    async function storedKeyIds(): Promise<Set<string>> {
      const storage = await createStorage({ storage: 'redis', redisUrl: redis.server.url, encryptionKeys: ['none'] });
      await storage.open();
      const texts = (await storage.list({ limit: 1000 })).jobs.map(({ payload }) => payload);
      texts.push(...(await storage.schedules()).map(({ text }) => text));
      await storage.close();
      return new Set(texts.map((text) => /^enc1:(.{8}):/.exec(text)?.[1] ?? 'none'));
    }

    for (const keys of deploysOf('Switch on')) await deploy(keys);
    const [keyA] = [...(await storedKeyIds())].filter((id) => id !== 'none');
    expect(keyA).toBeDefined();

    // These would outlive the old key without the steps of the guide.
    const dead = await new JobClient(service).accepted({ type: 'shipment', payload: 'card-dead', max_attempts: 1 });
    await new JobClient(service).reached(dead, 'dead');
    const sleeping = await new JobClient(service).accepted({ type: 'shipment', payload: 'card-sleeping' });
    await new JobClient(service).reached(sleeping, 'delayed');
    cards.push('card-dead', 'card-sleeping');
    const schedule = { type: 'report', payload: 'card-schedule', cron: '0 0 29 2 *' };
    for (const name of ['active', 'paused'])
      expect((await service.call('PUT', `/schedules/${name}`, { json: schedule })).body).toMatchObject({ name });
    await service.post('/schedules/paused/pause');

    const [first, second, retired] = deploysOf('Rotate');
    await deploy(first!);
    const [outdated] = await Promise.all([start(first, '--role', 'api'), deploy(second!)]);
    const TIME = new Date().toISOString();
    await order(service, service);
    const missed = await new JobClient(outdated).accepted({ type: 'order', payload: { card: 'card-missed' } });
    cards.push('card-missed');
    await Promise.all([new JobClient(service).reached(missed, 'done'), outdated.stop()]);

    const nextRun = (await listAll(service)).find(({ type }) => type === 'report')!.id;
    const listed = await follow('jobs list', { TIME });
    expect(listed).toContain(nextRun);
    writeFileSync(`${ledger}.fixed`, '');
    await follow('jobs retry', { ID: dead });
    await new JobClient(service).reached(dead, 'done');
    // This stands in for the day after which done jobs are deleted.
    await shell(`orchd jobs delete --all --yes --state done --before ${TIME}`, { ORCHD_URL: service.url });
    await follow('jobs delete --all', { TIME });
    await follow('jobs delete ID', { ID: nextRun });
    const remaining = await follow('jobs list', { TIME });
    expect(remaining.match(/order|shipment|report/g)).toEqual(['shipment']);
    expect(remaining).toContain(sleeping);
    await service.post(`/jobs/${sleeping}/run`);
    await new JobClient(service).reached(sleeping, 'done');
    await follow('jobs delete ID', { ID: sleeping });
    await follow('schedules resume', { NAME: 'active' });

    const rehearsal = await start(retired, '--role', 'api');
    const rows = (await follow('jobs list --excerpt', { N: '100000' }, rehearsal)).split('\n');
    expect(rows.filter((row) => row.includes('[cannot be decrypted]'))).toEqual([expect.stringContaining(missed)]);
    await follow('schedules list', {}, rehearsal);
    await rehearsal.stop();
    expect(rehearsal.log.filter(({ msg }) => msg.includes('decrypt'))).toMatchObject([{ msg: expect.stringContaining("'paused'") }]);
    started.pop();
    await follow('jobs delete ID', { ID: missed });
    await follow('schedules pause', { NAME: 'paused' });
    await deploy(retired!);

    const [keyB, ...others] = await storedKeyIds();
    expect(others).toEqual([]);
    expect([keyA, 'none']).not.toContain(keyB);
    expect(await shell(guide.section('Switching on and rotating').source(0, 'sh'), { ORCHD_URL: service.url })).toContain(keyB);
    expect(await follow('schedules list')).toMatch(/active[^]*paused/);
    const kept = (await listAll(service)).filter(({ type }) => type !== 'order');
    const jobs = await Promise.all(kept.map(({ id }) => new JobClient(service).get(id)));
    expect(jobs.map(({ payload }) => payload).toSorted()).toEqual(['card-report']);
    expect((await service.call('GET', '/schedules/paused')).body).toMatchObject({ paused: true });
    expect(readFileSync(ledger, 'utf8').trim().split('\n').toSorted()).toEqual(cards.toSorted());
    expect(started.flatMap(({ log }) => log).filter(({ msg }) => msg.includes('decrypt'))).toEqual([]);

    await start('none', '--role', 'api');
    await expect(start(undefined, '--role', 'api')).rejects.toThrow();
    expect(await started.at(-1)!.exited).toMatchObject({ code: 78 });
  });
});

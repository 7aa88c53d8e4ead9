// These tests start demo/stay.mjs directly, because demo.mjs could rebuild the package while other tests use it.
import { afterEach, expect, it, jest } from '@jest/globals';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { JobDto } from 'orchd/api';
import { createTestQueue, type TestQueue } from 'orchd/testing';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { command, describeWith, eventually, ServiceFixture } from '../harness/index.js';

jest.setTimeout(300_000);

const SCRIPTS = join(import.meta.dirname, '../../scripts');
const STAY = join(SCRIPTS, 'demo/stay.mjs');
const MINUTE_MS = 60_000;

const orchd = new ServiceFixture();
const cleanUps: (() => unknown)[] = [];
afterEach(() => Promise.all(cleanUps.splice(0).map((cleanUp) => cleanUp())));

/** Starts a command with its own temporary directory, and with a pipe as its input. */
function start(file: string, ...args: string[]) {
  const temporary = orchd.folder();
  const child = spawn(file, args, { env: { ...process.env, TMPDIR: temporary }, stdio: ['pipe', 'pipe', 'inherit'] });
  const closed = once(child, 'close');
  cleanUps.push(() => child.kill('SIGKILL') && closed);
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
  const printed = (text: string) => eventually(`the output "${text}"`, () => output.includes(text) && output);
  return { child, closed, printed, files: () => readdirSync(temporary) };
}

describeWith([CHROMIUM], 'the demo with --stay', () => {
  const { open, close } = new BrowserFixture();

  it('lets a person follow the three steps that it prints', async () => {
    const demo = start(process.execPath, STAY);
    const instructions = await demo.printed('Ctrl+C');
    const [dashboard, largeOrder] = instructions.match(/http:\/\/127\.0\.0\.1:\S+/g)!;
    const [showJobs, runNow, sendSignal] = [...instructions.matchAll(/"(.+?)"/g)].map(([, label]) => `text="${label}"`);
    const { page, complaints } = await open(dashboard);
    const job = async (id: string) => (await (await fetch(new URL(`/jobs/${id}`, dashboard))).json()) as JobDto;
    const openId = () => /job=([^&]+)/.exec(page.url())![1]!;

    await page.locator('.first', { hasText: /order.fulfil has been failing at the step ship.*503 carrier unavailable/s }).waitFor();
    await page.click(`.first >> ${showJobs}`);
    await page.locator('.jobs a[href*="job=order-"]').first().click();
    await page.locator('ol', { hasText: /charge.*ship.*503 carrier unavailable/s }).waitFor();
    const failedId = openId();

    // The rest of the test also shows that the end of the input does not stop the shop.
    demo.child.stdin.end('\n');
    await demo.printed('The carrier is back');
    await page.click('.rail >> text=Overview');
    await page.click(runNow!);
    await page.locator('dialog button', { hasText: /\d+ jobs/ }).click();
    await page.locator('h1', { hasText: 'All queues are keeping up' }).waitFor();
    await eventually('the failed order to ship', async () => (await job(failedId)).state === 'done');

    await page.goto(largeOrder!);
    await page.click(sendSignal!);
    await page.click('dialog button >> text=Send signal');
    await eventually('the large order to ship', async () => (await job(openId())).state === 'done');
    expect(complaints).toEqual([]);

    await close();
    expect(demo.files()).toHaveLength(1);
    demo.child.kill('SIGINT');
    expect(await demo.closed).toEqual([0, null]);
    expect(demo.files()).toEqual([]);
  });
});

describeWith([command('python3')], 'the demo in a terminal', () => {
  it('takes a key without Enter, and restores the terminal and deletes its data on Ctrl+C', async () => {
    const session = ['sh', '-c', 'stty -g; "$0" "$1"; echo "exit code $?"; stty -g; echo finished', process.execPath, STAY];
    const demo = start('python3', '-c', 'import pty, sys; pty.spawn(sys.argv[1:])', ...session);
    await demo.printed('Ctrl+C');
    demo.child.stdin.write('r');
    await demo.printed('The carrier is back');
    demo.child.stdin.write('\x03');
    const lines = (await demo.printed('finished')).trim().split('\r\n');
    expect(lines.slice(-3)).toEqual(['exit code 0', lines[0], 'finished']);
    expect(demo.files()).toEqual([]);
  });
});

it("keeps the shop's backlog bounded while the carrier is down, and lets no order die", async () => {
  const { openShop } = (await import(join(SCRIPTS, 'demo/shop.mjs'))) as {
    openShop: (create: typeof createTestQueue) => Promise<{ queue: TestQueue; largeOrderId: string }>;
  };
  const { queue, largeOrderId } = await openShop(createTestQueue);
  cleanUps.push(() => queue.close());
  // The backlog is full after five minutes, and the first orders have been retried after eight.
  await queue.advance(8 * MINUTE_MS);
  const { counts } = await queue.stats();
  expect(counts.dead).toBe(0);
  expect(counts.delayed).toBeGreaterThan(195);
  expect(counts.delayed).toBeLessThan(205);
  expect(await queue.get(largeOrderId)).toMatchObject({ awaitedSignal: 'approval' });
});

it('rejects an unknown flag of the demo before it installs anything', () => {
  const result = spawnSync(process.execPath, [join(SCRIPTS, 'demo.mjs'), '--stya'], { encoding: 'utf8' });
  expect(result).toMatchObject({ status: 2, stdout: '', stderr: "Unknown argument '--stya'. Usage: npm run demo [-- --stay]\n" });
});

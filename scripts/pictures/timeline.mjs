// Retakes docs/timeline.png by running examples/documents. Run `npm run build` first.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { chromium } from 'playwright-core';
import { root } from '../run.mjs';

const env = { PORT: '38470', MODEL_PORT: '38471', DATA_DIR: mkdtempSync(join(tmpdir(), 'orchd-picture-')) };
const cwd = join(root, 'examples/documents/src');
const [model, web, worker] = ['mock-model.ts', 'web.ts', 'worker.ts'].map((file) =>
  spawn(process.execPath, [file], { cwd, env, stdio: ['ignore', 'pipe', 'inherit'] }),
);
const listening = [model, web].map(({ stdout }) => once(stdout, 'data', { signal: AbortSignal.timeout(60_000) }));
let browser;
try {
  await Promise.all(listening);
  browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', chromiumSandbox: false });
  const page = await browser.newPage({ viewport: { width: 1440, height: 640 } });
  await page.goto(`http://127.0.0.1:${env.PORT}`);
  for (const customer of ['trial', 'umbrella', 'initech', 'globex', 'acme']) {
    await page.fill('[name=customer]', customer);
    await page.click('text=Review');
    await page.locator(`a:text("${customer}")`).waitFor();
  }
  await page.locator('p:has-text("acme") button').waitFor();
  // The wait for the approval needs some length to show as a bar.
  await page.waitForTimeout(5000);
  await page.goto(`${await page.locator('a:text("acme")').evaluate((link) => link.href)}&type=document.review`);
  await page.locator('#timeline [aria-current]').waitFor();
  await page.screenshot({ path: join(root, 'docs/timeline.png') });
} finally {
  await browser?.close();
  await Promise.all([model, web, worker].map((child) => child.kill('SIGKILL') && once(child, 'exit')));
  rmSync(env.DATA_DIR, { recursive: true, force: true });
}

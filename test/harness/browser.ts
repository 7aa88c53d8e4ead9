import { afterAll, afterEach } from '@jest/globals';
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { chromium, type Browser, type BrowserContextOptions, type Page } from 'playwright-core';
import type { Need } from './describe-with.js';

/** The headless shell has the same engine, and opens a page with much less CPU time than the whole browser. */
const HEADLESS_SHELL = '/usr/bin/chromium-headless-shell';
export const BROWSER = existsSync(HEADLESS_SHELL) ? HEADLESS_SHELL : '/usr/bin/chromium';

export const CHROMIUM: Need = { name: 'chromium', met: existsSync(BROWSER) };
export const AXE = createRequire(import.meta.url).resolve('axe-core/axe.min.js');

/** Shares one browser between the tests of a file. Each page has its own storage, and is closed after its test. */
export class BrowserFixture {
  #browser: Browser | undefined;

  constructor() {
    afterEach(this.close);
    afterAll(() => this.#browser?.close());
  }

  /** Collects console output, such as a blocked resource, so that tests can fail on it. */
  readonly open = async (address: string, options: BrowserContextOptions = {}): Promise<{ page: Page; complaints: string[] }> => {
    const complaints: string[] = [];
    this.#browser ??= await chromium.launch({ executablePath: BROWSER, chromiumSandbox: false });
    const page = await this.#browser.newPage({ viewport: { width: 1440, height: 900 }, ...options });
    // Playwright's default of 30 seconds is too short for a large page on a shared machine.
    page.setDefaultTimeout(process.env.CI === 'true' ? 150_000 : 50_000);
    page.on('console', (message) => {
      // Chromium advises a user name next to every password field, but a token has none.
      if (!message.text().includes('Password forms should have')) complaints.push(message.text());
    });
    page.on('pageerror', (error) => complaints.push(error.message));
    await page.goto(address);
    return { page, complaints };
  };

  /** Closes all pages. */
  readonly close = async (): Promise<void> => {
    await Promise.all((this.#browser?.contexts() ?? []).map((context) => context.close()));
  };
}

/** The page must have loaded {@link AXE}. */
export function accessibilityMistakes(page: Page): Promise<string[]> {
  return page.evaluate(async () => {
    const { violations } = await (globalThis as unknown as { axe: { run(): Promise<{ violations: AxeViolation[] }> } }).axe.run();
    return violations.map(({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join(' ')}`);
  });
}

interface AxeViolation {
  readonly id: string;
  readonly nodes: readonly { readonly html: string }[];
}

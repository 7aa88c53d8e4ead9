import { once } from 'node:events';
import { createServer } from 'node:http';
import { createHandler } from 'orchd/http';
import { chromium } from 'playwright-core';

/** Opens the queue's dashboard in a browser, passes the page to `use`, and then closes the browser and the queue. */
export async function withDashboard(queue, hash, use) {
  const api = await createHandler(queue, { identify: () => ({ name: 'anonymous', scopes: ['read', 'operate'] }) });
  const server = createServer(api.node).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', chromiumSandbox: false });
  try {
    const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
    await page.goto(`http://127.0.0.1:${server.address().port}/dashboard${hash}`);
    await use(page);
  } finally {
    await browser.close();
    server.close();
    await api.close();
    await queue.close();
  }
}

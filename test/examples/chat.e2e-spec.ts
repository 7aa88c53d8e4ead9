import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { BrowserFixture, CHROMIUM } from '../harness/browser.js';
import { copyExample } from '../harness/examples.js';
import { call, command, describeWith, eventually, freePort } from '../harness/index.js';
import { startNginx } from '../harness/nginx.js';

const textOf = (page: Page) => page.textContent('article');
const shows = (page: Page, text: string) => eventually(`the text "${text}"`, async () => (await textOf(page)) === text);
const reports = (page: Page, status: string) => page.locator('output', { hasText: status }).waitFor();

describeWith([CHROMIUM], 'examples/chat', () => {
  const { open } = new BrowserFixture();
  let folder: string;
  let port: number;
  let app: ChildProcess;

  async function start(): Promise<void> {
    let output = '';
    app = spawn(process.execPath, ['src/main.ts'], { cwd: folder, env: { PORT: String(port) } });
    for (const stream of [app.stdout!, app.stderr!]) stream.setEncoding('utf8').on('data', (text: string) => (output += text));
    await eventually('the application to listen', () => {
      if (app.exitCode !== null) throw new Error(`the application exited: ${output}`);
      return output.includes('listening');
    });
  }

  async function kill(signal: NodeJS.Signals): Promise<void> {
    if (app.kill(signal)) await once(app, 'exit');
  }

  async function ask(prompt: string, through = port): ReturnType<typeof open> {
    const opened = await open(`http://127.0.0.1:${through}/`);
    await opened.page.fill('[name=prompt]', prompt);
    await opened.page.click('button:text("Ask")');
    await opened.page.waitForURL(/id=/);
    return opened;
  }

  beforeAll(async () => {
    folder = copyExample('chat');
    port = await freePort();
    await start();
  });

  afterAll(async () => {
    await kill('SIGKILL');
    rmSync(folder, { recursive: true, force: true });
  });

  it("shows the mock's answer once after it fails, and keeps markup as text", async () => {
    const { page, complaints } = await ask('<i>fail</i>');
    await reports(page, 'Done');
    expect(await textOf(page)).toMatch(/^At [^<]+<i>fail<\/i>\n\n[^<]+<b>this<\/b> stays text\.$/);
    expect(complaints).toEqual([]);
  });

  it('rejects a request without a prompt', async () => {
    expect(await call(port, 'POST', '/answers')).toMatchObject({ status: 400, body: { error: expect.stringContaining('prompt') } });
  });

  describe('with a model that the test controls', () => {
    const calls: ServerResponse[] = [];
    const server = createServer((_request, response) => calls.push(response));
    const nextCall = () => eventually('a call of the model', () => calls.shift());

    async function startAnswer(through = port): Promise<{ page: Page; model: ServerResponse }> {
      const { page } = await ask('Count', through);
      const model = await nextCall();
      model.write('One, two');
      await shows(page, 'One, two');
      return { page, model };
    }

    async function expectFinalText(page: Page, status: string, text: string): Promise<void> {
      await reports(page, status);
      expect(await textOf(page)).toBe(text);
      // A page that opens after the job has finished receives no messages.
      await page.reload();
      await reports(page, status);
      expect(await textOf(page)).toBe(text);
    }

    beforeAll(async () => {
      await once(server.listen(0, '127.0.0.1'), 'listening');
      await kill('SIGKILL');
      writeFileSync(
        join(folder, 'src/mock-model.ts'),
        `export async function* askModel(prompt, signal) {
          const { body } = await fetch('http://127.0.0.1:${(server.address() as AddressInfo).port}', { signal });
          yield* body.pipeThrough(new TextDecoderStream());
        }`,
      );
      // Many applications already compress their responses when they add the example's routes.
      renameSync(join(folder, 'src/web.ts'), join(folder, 'src/routes.ts'));
      writeFileSync(
        join(folder, 'src/web.ts'),
        `import compression from 'compression';
        import express from 'express';
        import { createApp as createRoutes } from './routes.ts';
        export const createApp = (queue) => express().use(compression(), createRoutes(queue));`,
      );
      await start();
    });

    afterAll(() => server.close().closeAllConnections());

    it('streams behind compression()', async () => {
      const { page, model } = await startAnswer();
      expect((await page.request.get(page.url())).headers()).toHaveProperty('content-encoding');
      model.end();
      await reports(page, 'Done');
    });

    it('catches up after a reload while the model pauses', async () => {
      const { page, model } = await startAnswer();
      await page.reload();
      await shows(page, 'One, two');
      model.end(',\n\nthree 🎉');
      await expectFinalText(page, 'Done', 'One, two,\n\nthree 🎉');
    });

    it('shows a piece that is too large for a message', async () => {
      const { page, model } = await startAnswer();
      const piece = 'x'.repeat(5000);
      model.end(piece);
      await expectFinalText(page, 'Done', `One, two${piece}`);
    });

    it('replaces the text after a failed call', async () => {
      const { page, model } = await startAnswer();
      model.destroy();
      (await nextCall()).end('Uno');
      await expectFinalText(page, 'Done', 'Uno');
    });

    it('reconnects and replaces the text after the process is killed', async () => {
      const { page } = await startAnswer();
      // A reloaded page shows the text only once it is saved.
      await page.reload();
      await shows(page, 'One, two');
      await kill('SIGKILL');
      await reports(page, 'Reconnecting');
      await start();
      const model = await nextCall();
      await reports(page, 'Writing');
      model.end('Uno');
      await expectFinalText(page, 'Done', 'Uno');
    });

    describeWith([command('nginx')], 'behind nginx', () => {
      let proxyPort: number;
      let stopNginx: () => Promise<void>;

      beforeAll(async () => {
        proxyPort = await freePort();
        stopNginx = await startNginx(
          folder,
          proxyPort,
          `listen 127.0.0.1:${proxyPort}; location / { proxy_pass http://127.0.0.1:${port}; }`,
        );
      });

      afterAll(() => stopNginx());

      it('reconnects after a 502, and can still stop the answer', async () => {
        const { page } = await startAnswer(proxyPort);
        await Promise.all([page.waitForResponse((response) => response.status() === 502), kill('SIGKILL')]);
        await start();
        (await nextCall()).write('Uno');
        await shows(page, 'Uno');
        await page.click('#stop');
        await expectFinalText(page, 'Stopped', 'Uno');
      });
    });

    it('stops the model, and keeps the text so far', async () => {
      const { page, model } = await startAnswer();
      model.write(', three');
      await shows(page, 'One, two, three');
      await Promise.all([once(model, 'close'), page.click('#stop')]);
      await expectFinalText(page, 'Stopped', 'One, two, three');
    });

    it('lets no other visitor read or stop an answer', async () => {
      const { page, model } = await startAnswer();
      const stranger = await open(page.url(), { extraHTTPHeaders: { cookie: 'visitor=another' } });
      await reports(stranger.page, 'unavailable');
      const id = new URL(page.url()).searchParams.get('id')!;
      expect(await call(port, 'POST', `/answers/${id}/stop`)).toMatchObject({ status: 404 });
      model.end();
      await reports(page, 'Done');
    });

    it('finishes a running answer on SIGTERM', async () => {
      const { page, model } = await startAnswer();
      const exited = kill('SIGTERM');
      await reports(page, 'Reconnecting');
      model.end(', three');
      await exited;
      expect(app.exitCode).toBe(0);
      await start();
      await expectFinalText(page, 'Done', 'One, two, three');
    });
  });
});

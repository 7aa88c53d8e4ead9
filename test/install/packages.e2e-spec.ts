import { afterAll, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { once } from 'node:events';
import { cpSync, existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { mkdtemp } from 'node:fs/promises';
import { createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describeWith, freePort } from '../harness/index.js';
import { InstalledApp, type Manifest } from '../harness/installed-app.js';
import { REDIS, RedisFixture } from '../harness/redis.js';
import { bundle } from './bundled-project.js';
import { PLAIN_OUTPUT, PLAIN_SCRIPTS, PLAIN_TYPE_CHECK, writePlainProject } from './plain-project.js';

// These tests pack the package and compile applications.
jest.setTimeout(300_000);

const WORKSPACE = join(import.meta.dirname, '../..');
const MODULES = ['storage', 'queue', 'health'];
const TSC = ['node_modules/typescript/bin/tsc', '--ignoreConfig', '--noEmit', '--strict', '--module', 'nodenext', '--types', 'node'];

const app = new InstalledApp();
let files: string[];

/** Enqueues a mail job in one process and looks it up in another. */
async function sendAndShow(env: Record<string, string>): Promise<void> {
  const sent = lastLine(await app.run(['dist/main.js', 'send', 'ada@example.org'], env)) as { id: string };
  expect(sent).toMatchObject({
    type: 'mail.send',
    state: 'done',
    starts: 1,
    result: { messageId: '<ada%40example.org@mail.example.org>' },
  });
  expect(lastLine(await app.run(['dist/main.js', 'show', sent.id], env))).toEqual(sent);
}

/** Returns the output of the application, which warnings from Nest may precede. */
function lastLine(output: string): unknown {
  return JSON.parse(output.trimEnd().split('\n').at(-1)!);
}

beforeAll(async () => {
  files = await app.install('examples/nest-app');
  await app.build();
});
afterAll(() => app.remove());

describe('the package, installed from its tarball', () => {
  it('contains the files that it declares, and nothing from the workspace', () => {
    const modules = Object.values(app.manifest.exports).filter((file) => file.endsWith('.js'));
    expect(modules).toContain('./dist/queue/index.js');
    for (const file of modules) for (const part of [file, file.replace('.js', '.d.ts')]) expect(files).toContain(part.slice('./'.length));
    expect(files).toEqual(
      expect.arrayContaining([
        'LICENSE',
        'README.md',
        'package.json',
        'dist/service/main.js',
        'dist/dashboard/index.html',
        'docs/openapi.json',
      ]),
    );
    expect(files.filter((file) => /[.](spec|fixture|tsbuildinfo|map)|^src[/]|^test[/]/.test(file))).toEqual([]);
  });

  it('contains llms.txt, the manual, and everything that any page links to', () => {
    const linksOf = (page: string) =>
      Array.from(readFileSync(join(app.orchd, page), 'utf8').matchAll(/\]\((?!https?:)([^)#\s]+)[)#]/g), ([, file]) =>
        join(dirname(page), file!),
      );
    const pages = linksOf('llms.txt');
    expect(pages).toEqual(expect.arrayContaining(['docs/guides/unique-jobs.md', 'docs/operations/outages.md']));
    expect(files).toEqual(expect.arrayContaining(pages));
    const links = files.filter((file) => file.endsWith('.md')).flatMap((page) => linksOf(page).map((target) => ({ page, target })));
    expect(links.filter(({ target }) => !existsSync(join(app.orchd, target)))).toEqual([]);
  });

  it('has types without internal members, which compile without skipLibCheck', async () => {
    const entries = Object.keys(app.manifest.exports).filter((path) => !path.endsWith('.json'));
    const program = `
      ${entries.map((path, i) => `export * as entry${i} from 'orchd${path.slice(1)}';`).join('\n')}
      import type { FleetActivity, QueueService, WorkerPool } from 'orchd';
      export const kept: [keyof QueueService, keyof WorkerPool] = ['enqueue', 'finish'];
      // @ts-expect-error
      export const method: keyof QueueService = 'getWithPlaceholders';
      // @ts-expect-error
      export const getter: keyof WorkerPool = 'hasStarted';
      // @ts-expect-error
      export const field: keyof FleetActivity = 'workedMs';`;
    writeFileSync(join(app.folder, 'entries.mts'), program);
    const errors = await app.run([...TSC, 'entries.mts']).catch((error: { stdout: string }) => error.stdout);
    expect(errors).toBe('');
  });

  it('declares the dependencies of its modules, with the same versions', () => {
    const own = app.manifest;
    const asked = { ...own.dependencies, ...own.optionalDependencies, ...own.peerDependencies };
    for (const name of MODULES) {
      const part = JSON.parse(readFileSync(join(WORKSPACE, 'libs', name, 'package.json'), 'utf8')) as Partial<Manifest>;
      for (const [needed, range] of Object.entries({ ...part.dependencies, ...part.optionalDependencies, ...part.peerDependencies })) {
        if (!needed.startsWith('@orchd/')) expect([name, needed, asked[needed]]).toEqual([name, needed, range]);
      }
    }
    // This package has native code, and an update of it has crashed Node before, so a tested version is pinned.
    expect(own.optionalDependencies['fs-native-extensions']).toMatch(/^\d/);
  });

  it('includes the license of each bundled package, and lists it in the bill of materials', () => {
    const licences = readFileSync(join(app.orchd, 'dist/service/licences.txt'), 'utf8').split(`\n${'-'.repeat(80)}\n\n`);
    expect(licences.map((text) => text.split(' ')[0])).toEqual(expect.arrayContaining(['fastify', '@nestjs/core', 'ioredis', 'lit-html']));
    expect(licences.filter((text) => !/warrant/i.test(text))).toEqual([]);
    const { components } = JSON.parse(readFileSync(join(app.orchd, 'dist/service/bom.cdx.json'), 'utf8')) as {
      components: { purl: string }[];
    };
    const listed = licences.map((text) => `pkg:npm/${text.split(',')[0]!.replace('@', '%40').replace(' ', '@')}`);
    expect(components.map(({ purl }) => purl)).toEqual(listed);
  });

  it('runs an application on the WAL, across a restart', async () => {
    const dataDir = await mkdtemp(join(tmpdir(), 'orchd-data-'));
    try {
      await sendAndShow({ ORCHD_STORAGE: 'wal', ORCHD_DATA_DIR: dataDir });
    } finally {
      rmSync(dataDir, { recursive: true });
    }
  });

  it('has one copy of each class, whichever entry point and module system loads it', async () => {
    const program = `
      import { createRequire } from 'node:module';
      import { QueueService } from 'orchd/queue';
      import { QueueService as fromRoot } from 'orchd';
      const require = createRequire(import.meta.url);
      const all = [fromRoot, require('orchd/queue').QueueService, require('orchd').QueueService];
      console.log(all.every((one) => one === QueueService), QueueService.name);`;
    expect(await app.run(['--input-type=module', '--eval', program])).toBe('true QueueService\n');
  });
  it('keeps a script without workers alive while it waits for a job', async () => {
    const program = `
      import { Module } from '@nestjs/common';
      import { NestFactory } from '@nestjs/core';
      import { QueueModule, QueueService } from 'orchd/queue';
      import { StorageModule } from 'orchd/storage';
      class Script {}
      Module({ imports: [StorageModule.forRoot({ storage: 'memory' }), QueueModule.forRoot()] })(Script);
      const queue = (await NestFactory.createApplicationContext(Script, { logger: false })).get(QueueService);
      const { id } = await queue.enqueue({ type: 'mail.send' });
      console.log((await queue.waitFor(id, { timeoutMs: 50 })).state);`;
    expect(await app.run(['--input-type=module', '--eval', program])).toBe('ready\n');
  });
});

describe('the root of the package', () => {
  it('runs a job and type-checks without Nest, as an ES module and as CommonJS', async () => {
    writePlainProject(app.folder);
    await app.without('@nestjs', async () => {
      for (const script of PLAIN_SCRIPTS) expect(await app.run([script])).toBe(PLAIN_OUTPUT);
      const errors = await app
        .run(['node_modules/typescript/bin/tsc', '--ignoreConfig', ...PLAIN_TYPE_CHECK])
        .catch((error: { stdout: string }) => error.stdout);
      expect(errors).toBe('');
    });
  });

  it('has a test queue that works in node:test without Nest', async () => {
    writePlainProject(app.folder);
    await app.without('@nestjs', async () => expect(await app.run(['--test-reporter=tap', 'node-test.mjs'])).toContain('# pass 1\n'));
  });

  it('locks a data directory without the addon if the runtime is Deno', async () => {
    const program = `
      process.versions.deno = '2.0.0';
      const open = () => require('orchd').createQueue({ dataDir: 'deno-data' });
      open().then(async (queue) => {
        const { code } = await open().catch((error) => error);
        console.log(code, Object.keys(require.cache).some((file) => file.includes('fs-native-extensions')));
        await queue.close();
      });`;
    expect(await app.run(['--eval', program])).toBe('storage_locked false\n');
  });

  it('loads no Nest package even if it is installed, and shares its classes with the modules', async () => {
    const program = `
      const orchd = require('orchd');
      for (const storage of ['wal', 'memory', 'redis', 'postgres']) require('orchd/storage/' + storage);
      require('orchd/testing');
      const loaded = Object.keys(require.cache).filter((file) => /@nestjs|rxjs|reflect-metadata/.test(file));
      console.log(loaded, orchd.SnoozeJob === require('orchd/queue').SnoozeJob, orchd.OrchdError === require('orchd/storage').OrchdError);`;
    expect(await app.run(['--eval', program])).toBe('[] true true\n');
  });
});

describe('orchd/http', () => {
  const body = `createQueue({ storage: 'memory' }).then(async (queue) => {
    const handler = await createHandler(queue, { identify: () => ({ name: 'ada', scopes: ['read'] }) });
    for (const path of ['stats', 'dashboard', 'openapi.json']) console.log((await handler.fetch(new Request('http://localhost/' + path))).status);
    await handler.close();
    await queue.close();
  });`;
  const imported = `import { createQueue } from 'orchd'; import { createHandler } from 'orchd/http'; ${body}`;
  const required = `const { createQueue } = require('orchd'), { createHandler } = require('orchd/http'); ${body}`;

  it('works and type-checks without Nest, as an ES module and as CommonJS', () =>
    app.without('@nestjs', async () => {
      expect(await app.run(['--input-type=module', '--eval', imported])).toBe('200\n200\n200\n');
      expect(await app.run(['--eval', required])).toBe('200\n200\n200\n');
      const sources = ['http.mts', 'http.cts'];
      for (const file of sources) writeFileSync(join(app.folder, file), imported);
      expect(await app.run([...TSC, ...sources]).catch((error: { stdout: string }) => error.stdout)).toBe('');
    }));

  it('is not loaded by the root of the package', async () => {
    const [api, service] = ['api', 'service/app'].map((name) => join(app.orchd, 'dist', name));
    for (const folder of [api!, service!]) renameSync(folder, `${folder}.away`);
    try {
      const program = `import { createQueue } from 'orchd'; await (await createQueue({ storage: 'memory' })).close(); console.log('closed');`;
      expect(await app.run(['--input-type=module', '--eval', program])).toBe('closed\n');
    } finally {
      for (const folder of [api!, service!]) renameSync(`${folder}.away`, folder);
    }
  });

  it.each(['out.cjs', 'out.mjs'])('reports that it must not be bundled, in %s', async (file) => {
    await bundle(app.folder, imported, join(app.folder, file));
    await expect(app.run([file])).rejects.toThrow('Error: orchd/http loads files from the installed package, so exclude orchd');
  });
});

describe('a bundle that is deployed without node_modules', () => {
  async function outputOf(program: string): Promise<string> {
    const deployed = await mkdtemp(join(tmpdir(), 'orchd-bundle-'));
    try {
      await bundle(app.folder, program, join(deployed, 'out.cjs'));
      return await app.run([join(deployed, 'out.cjs')], { NODE_PATH: '' });
    } finally {
      rmSync(deployed, { recursive: true });
    }
  }

  describe.each([
    ['postgres', 'pg'],
    ['redis', 'ioredis'],
  ])('on %s', (storage, client) => {
    /** Nothing listens on the port, so a client that works warns of a refused connection and keeps trying. */
    async function errorOfOpening(): Promise<string> {
      const options = { storage, [`${storage}Url`]: `${storage}://127.0.0.1:${await freePort()}` };
      return outputOf(`
        const warn = (message, { reason }) => process.stdout.write(String(reason), () => process.exit());
        require('orchd').createQueue({ ...${JSON.stringify(options)}, warn }).catch((error) => console.log(error.message));`);
    }

    it(`uses the ${client} that it contains`, async () => {
      expect(await errorOfOpening()).toContain('ECONNREFUSED');
    });

    it(`builds without ${client}, and reports what to install`, () =>
      app.without(client, async () => expect(await errorOfOpening()).toContain(`npm install ${client}\n`)));
  });

  it.each(['thread', 'process'])('reports why it cannot start a %s', async (runIn) => {
    const program = `
      const log = { debug() {}, warn() {}, error: (message) => process.stdout.write(message, () => process.exit()) };
      const handlers = { resize: { runIn: '${runIn}', module: new URL('file:///resize.js') } };
      require('orchd').createQueue({ storage: 'memory', log, handlers }).then((queue) => queue.enqueue({ type: 'resize' }));`;
    expect(await outputOf(program)).toContain('exclude orchd from the bundle');
  });
});

describe('an installation that cannot work', () => {
  it.each([
    ['@nestjs/common', 'orchd/storage', 'orchd/storage needs @nestjs/common: npm install @nestjs/common'],
    ['@nestjs/terminus', 'orchd/health', 'orchd/health needs @nestjs/terminus: npm install @nestjs/terminus@12'],
    ['@nestjs/core', 'orchd/queue/testing', 'orchd/queue/testing needs @nestjs/core: npm install @nestjs/core@12'],
    ['ioredis', 'orchd/storage/redis', 'orchd/storage/redis needs ioredis: npm install ioredis'],
  ])('reports what to install if %s is missing', async (missing, module, message) => {
    await app.without(missing, async () => {
      await expect(app.run(['--eval', `require('${module}')`])).rejects.toThrow(`Error: ${message}\n`);
    });
  });

  it('reports two copies of Nest', async () => {
    const copy = join(app.orchd, 'node_modules/@nestjs/core');
    cpSync(join(WORKSPACE, 'node_modules/@nestjs/core'), copy, { recursive: true });
    try {
      await expect(app.run(['dist/main.js', 'show', 'x'], { ORCHD_STORAGE: 'memory' })).rejects.toThrow('run `npm dedupe`');
    } finally {
      rmSync(join(app.orchd, 'node_modules'), { recursive: true });
    }
  });

  it('reports the required version on an old Node', async () => {
    const older = `--import=data:text/javascript,Object.defineProperty(process.versions,'node',{value:'24.11.0'})`;
    const sentence = 'orchd needs Node 26 or newer, and this is ';
    await expect(app.run([older, join(app.orchd, 'dist/service/main.js')])).rejects.toThrow(sentence);
    for (const name of ['queue', 'storage/wal'])
      await expect(app.run([older, '--eval', `require('orchd/${name}')`])).rejects.toThrow(sentence);
    await expect(app.run([`${older};process.versions.bun='1.3.14'`, '--eval', "require('orchd')"])).rejects.toThrow('Bun 1.5');
  });
});

describeWith([REDIS], 'the same application with another configuration', () => {
  const redis = new RedisFixture();

  const env = () => ({ ORCHD_STORAGE: 'redis', ORCHD_REDIS_URL: redis.server.url });

  it('stores its jobs in Redis', () => sendAndShow(env()));

  it('waits for a Redis that has not started yet', async () => {
    await redis.server.kill();
    const nothing = createServer().listen(redis.server.port, '127.0.0.1');
    const done = sendAndShow(env());
    const [socket] = (await Promise.race([once(nothing, 'connection'), done])) as [Socket];
    nothing.close();
    socket.destroy();
    await once(nothing, 'close');
    await redis.server.begin();
    await done;
  });

  it('reports the name of the client package if it is not installed', async () => {
    await app.without('ioredis', async () => {
      await expect(app.run(['dist/main.js', 'show', 'x'], env())).rejects.toThrow('npm install ioredis');
    });
  });
});

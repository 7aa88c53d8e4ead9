import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const MAIN = `
import { pathToFileURL } from 'node:url';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { JobHandler, QueueModule, QueueService, WorkerPoolModule } from 'orchd/queue';
import { StorageModule } from 'orchd/storage';

@JobHandler('photo.resize', { module: new URL('./resize.thread.js', pathToFileURL(__filename)) })
class ResizePhoto {}

@Module({
  imports: [StorageModule.forRoot({ storage: 'memory' }), QueueModule.forRoot(), WorkerPoolModule.forRoot()],
  providers: [ResizePhoto],
})
class AppModule {}

async function main() {
  const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error'] });
  const queue = app.get(QueueService);
  const { id } = await queue.enqueue({ type: 'photo.resize', payload: { photo: 'cat.jpg' } });
  console.log(JSON.stringify((await queue.waitFor(id))?.result));
  await app.close();
}
void main();
`;

/**
 * Writes a CommonJS Nest project with the handler file and the webpack configuration that the manual describes. It needs the packages of
 * Nest 11.
 */
export function writeWebpackProject(directory: string, isMonorepo: boolean): void {
  const read = (file: string) => readFileSync(join(import.meta.dirname, '../../docs', file), 'utf8');
  const page = read('guides/threads.md') + read('getting-started/bundlers.md');
  const example = (name: string) => new RegExp(`^// ${name}\\n(.*?)^\`\`\`$`, 'ms').exec(page)![1]!;
  const root = isMonorepo ? 'apps/photos' : '.';
  const outDir = join('dist', root);
  const compilerOptions = { module: 'nodenext', target: 'ES2023', experimentalDecorators: true, skipLibCheck: true, outDir };
  const sourceRoot = join(root, 'src');
  const project = { type: 'application', root, sourceRoot, entryFile: 'main' };
  const monorepo = { monorepo: true, root, projects: { photos: project } };
  const files = {
    'package.json': JSON.stringify({ name: 'photos', private: true }),
    'nest-cli.json': JSON.stringify({ sourceRoot, ...(isMonorepo && monorepo) }),
    'tsconfig.json': JSON.stringify({ compilerOptions, include: [sourceRoot] }),
    'webpack.config.js': example('webpack.config.js'),
    [`${sourceRoot}/resize.thread.ts`]: example('resize.thread.ts'),
    [`${sourceRoot}/main.ts`]: MAIN,
  };
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text);
  }
}

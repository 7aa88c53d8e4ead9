import { build } from 'esbuild';
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

const read = (file: string): string => readFileSync(join(import.meta.dirname, '../..', file), 'utf8');
const PAGE = read('docs/getting-started/bundlers.md');

export const NEXT_PACKAGES = ['next@16', 'react@19', 'react-dom@19', '@types/react@19'];
export const README_EXAMPLE = /^```js\n(.*?)^```$/ms.exec(read('README.md'))![1]!;

/**
 * Bundles a program with the packages of `project`, as docs/getting-started/bundlers.md describes. The extension of `outfile` selects the
 * format.
 */
export async function bundle(project: string, contents: string, outfile: string): Promise<void> {
  const esm = { format: 'esm', banner: { js: /--banner:js="(.*)"/.exec(PAGE)![1]! } } as const;
  await build({
    stdin: { contents, resolveDir: project },
    outfile,
    bundle: true,
    minify: true,
    platform: 'node',
    logLevel: 'silent',
    ...(outfile.endsWith('.mjs') && esm),
  });
}

/** Uses the parts of orchd that are loaded by path, and prints `42 200 200 200`. */
const TRACED_PROGRAM = `
  import { createQueue } from 'orchd';
  import { createHandler } from 'orchd/http';
  const queue = await createQueue({ storage: 'memory', handlers: { answer: { module: new URL('./answer.mjs', import.meta.url) } } });
  const handler = await createHandler(queue, { identify: () => ({ name: 'ada', scopes: ['read'] }) });
  const seen = [await queue.result((await queue.enqueue({ type: 'answer', maxAttempts: 1 })).id)];
  for (const path of ['stats', 'dashboard', 'openapi.json']) seen.push((await handler.fetch(new Request('http://localhost/' + path))).status);
  console.log(seen.join(' '));
  await handler.close();
  await queue.close();`;

/** Writes `traced.mjs`, and copies it to `target` with only the files that the tracer of Next.js finds, as `output: 'standalone'` does. */
export async function deployTraced(project: string, target: string): Promise<void> {
  const entry = join(project, 'traced.mjs');
  writeFileSync(entry, TRACED_PROGRAM);
  writeFileSync(join(project, 'answer.mjs'), 'export const handle = () => 42;');
  const { nodeFileTrace } = createRequire(entry)('next/dist/compiled/@vercel/nft') as {
    nodeFileTrace: (files: string[], options: { base: string }) => Promise<{ fileList: Set<string> }>;
  };
  const { fileList } = await nodeFileTrace([entry], { base: project });
  for (const file of fileList) cpSync(join(project, file), join(target, file), { verbatimSymlinks: true });
}

/** Writes the Next.js application of docs/getting-started/bundlers.md. `POST /hello` runs the handler in `lib/queue.ts`. */
export function writeNextProject(folder: string): void {
  for (const [, name, text] of PAGE.split('## webpack')[0]!.matchAll(/^\/\/ (\S+)\n(.*?)^```$/gms)) {
    mkdirSync(dirname(join(folder, name!)), { recursive: true });
    writeFileSync(join(folder, name!), text!);
  }
  const compilerOptions = { strict: true, skipLibCheck: true, module: 'esnext', moduleResolution: 'bundler', target: 'ES2022' };
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions, include: ['lib'] }));
}

// The API reference is generated, so it does not reveal that an edit has removed a feature from the manual.
import { expect, it } from '@jest/globals';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { typeErrors } from '../harness/type-check.js';

const DOCS = join(import.meta.dirname, '../../docs');
const DIRECTORIES = ['getting-started', 'guides', 'operations', 'reference', 'storages'];

/** The TypeScript and JavaScript blocks of the hand-written pages, and the code in their sentences and tables. */
const CODE = DIRECTORIES.flatMap((directory) => readdirSync(join(DOCS, directory)).map((name) => join(DOCS, directory, name)))
  .filter((file) => file.endsWith('.md'))
  .flatMap((file) => Array.from(readFileSync(file, 'utf8').matchAll(/```(\w*)\n([^]*?)```|`([^`]+)`/g)))
  .flatMap(([, language, block, inline]) => inline ?? (language === 'ts' || language === 'js' ? block! : []));

/** Returns a union type of the names that the pattern captures in the code. */
function namesIn(pattern: RegExp): string {
  const names = CODE.flatMap((code) => Array.from(code.matchAll(pattern), ([, name]) => `'${name!}'`));
  return [...new Set(names)].join(' | ');
}

// The compiler lists the members of the public types, so a new member fails this test until a page mentions it.
it('the manual mentions every member of the context, and every handler option and pool option', () => {
  const errors = typeErrors(`
    import type { BatchContext, CancelContext, DefinedWorkflowContext, JobHandlerOptions, WorkerPoolOptions } from 'orchd/queue';

    type Member = ${namesIn(/\bctx\.(\w+)/g)};
    type Option = ${namesIn(/(?:^|[{,]\s*)(\w+)(?::|$)/g)};
    type Undocumented<Type, Documented> = Record<Exclude<keyof Type, Documented>, true>;

    export const context: Undocumented<DefinedWorkflowContext & CancelContext & BatchContext, Member> = {};
    export const handlerOptions: Undocumented<JobHandlerOptions, Option> = {};
    export const poolOptions: Undocumented<WorkerPoolOptions, Option> = {};
  `);
  expect(errors).toEqual([]);
});

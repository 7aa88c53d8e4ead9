import { describe, expect, it } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { typeErrors } from './harness/type-check.js';

const read = (file: string) => readFileSync(join(import.meta.dirname, '..', file), 'utf8');

/** Declarations that the code in the table cells relies on. */
const GIVEN = `
import { DiscardJob, JobHandler, OnJobEvent, QueueModule, SnoozeJob, WorkerPoolModule } from 'orchd/queue';
import type { DurableContext, Job, JobContext, QueueService } from 'orchd/queue';
import { StorageModule } from 'orchd/storage';
declare const queue: QueueService, job: Job, ctx: DurableContext, id: string, url: string, data: { to: string };
`;

describe('docs/from-bullmq.md', () => {
  const rows = read('docs/from-bullmq.md')
    .split('\n')
    .filter((line) => /^\| [^-]/.test(line))
    .slice(1);
  const ours = rows.flatMap((row) => Array.from(row.split('|')[2]!.matchAll(/`([^`]+)`/g), ([, code]) => code!));

  it('contains only orchd code that compiles', () => {
    expect(ours.length).toBeGreaterThanOrEqual(rows.length);
    expect(typeErrors(GIVEN + ours.map((code) => `async () => { ${code} };`).join('\n'))).toEqual([]);
  });

  it('would fail this check with an option that does not exist', () => {
    const wrong = `${GIVEN} async () => { await queue.enqueue({ type: 'mail.send', delay: 5000 }) };`;
    expect(typeErrors(wrong)).toEqual([expect.stringContaining("'delay' does not exist")]);
  });
});

describe('the examples in the docs', () => {
  const documents = [
    'README.md',
    'libs/queue/README.md',
    'libs/api/README.md',
    'docs/children.md',
    'docs/groups.md',
    'docs/handlers.md',
    'docs/postgres.md',
    'docs/schedules.md',
    'docs/steps.md',
    'docs/unique-jobs.md',
    'docs/workers.md',
  ];
  const modules = documents.flatMap((file) => Array.from(read(file).matchAll(/^```ts\n(.*?)^```$/gms), ([, code]) => code!));

  it('compile, each as a separate file', () => {
    expect(modules.length).toBeGreaterThanOrEqual(documents.length);
    expect(typeErrors(...modules)).toEqual([]);
  });
});

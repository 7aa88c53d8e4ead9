// node import-child.mjs JSON: enqueues and runs one import in its own process, and prints the result as one line of JSON.
import assert from 'node:assert/strict';
import { setTimeout } from 'node:timers/promises';
import { loadPackage } from './lib/checkouts.mjs';

const { settings, checkout, documents, pages, callMs, workers } = JSON.parse(process.argv[2]);
const { createQueue } = await loadPackage('orchd', checkout);

/** The time at which each document was finished. */
const finishedMs = [];
let startMs;
let calls = 0;

const queue = await createQueue({
  ...settings,
  workers,
  handlers: {
    async page() {
      calls++;
      await setTimeout(callMs);
    },
    async document(_job, ctx) {
      await ctx.children('pages', Array(pages).fill({ type: 'page' })).results();
      finishedMs.push(performance.now() - startMs);
    },
  },
});

startMs = performance.now();
await queue.enqueueMany(Array(documents).fill({ type: 'document' }));
await queue.untilEmpty();
assert.deepEqual([finishedMs.length, calls], [documents, documents * pages]);
await queue.close();
console.log(JSON.stringify({ first: finishedMs[0], tenth: finishedMs[9], half: finishedMs[documents / 2 - 1], last: finishedMs.at(-1) }));

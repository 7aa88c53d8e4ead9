// An application whose mail provider is down until a job of the type `fix` has run.
import { createServer } from 'node:http';
import { createQueue } from 'orchd';
import { createHandler } from 'orchd/http';
import { systemClock } from 'orchd/storage';

const HOUR_MS = 3_600_000;
let isDown = true;
// Runs are recorded by the minute, so the outage takes place two minutes ago.
const clock = { ...systemClock, wallMs: () => Date.now() - (isDown ? 120_000 : 0) };

async function handle({ payload }, ctx) {
  if (payload === 'sleep') await ctx.sleep('rest', HOUR_MS);
  if (payload === 'signal') await ctx.waitForSignal('approval');
  if (isDown) throw new Error('503 provider unavailable');
}

const handlers = { mail: { handle, backoff: { delayMs: HOUR_MS } }, fix: () => (isDown = false) };
const queue = await createQueue({ storage: 'memory', clock, handlers });
const api = await createHandler(queue, { identify: () => ({ name: 'ada', scopes: ['read', 'enqueue', 'operate'] }) });
const server = createServer(api.node).listen(0, '127.0.0.1', () => console.log(`http://127.0.0.1:${server.address().port}`));

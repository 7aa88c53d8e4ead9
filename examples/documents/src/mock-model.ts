// A stand-in for a model API. Each customer has a bucket of calls that refills steadily.
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';

const { MODEL_PORT = '4000' } = process.env;
const USUAL = { calls: 40, refillMs: 250 };
const TRIAL = { calls: 5, refillMs: 12_000 };
/** When each customer's bucket will be full again. */
const fullAt = new Map<string, number>();

createServer((request, response) => {
  const customer = request.url!.slice(1);
  const { calls, refillMs } = customer === 'trial' ? TRIAL : USUAL;
  const now = performance.now();
  const next = Math.max(fullAt.get(customer) ?? 0, now) + refillMs;
  const waitMs = next - now - calls * refillMs;
  console.log(`${customer} ${waitMs > 0 ? 429 : 200}`);
  if (waitMs > 0) {
    response.writeHead(429, { 'retry-after': String(Math.ceil(waitMs / 1000)) }).end();
    return;
  }
  fullAt.set(customer, next);
  text(request).then((page) => setTimeout(() => response.end(`Summary of ${page.slice(0, 40)}`), 200), console.error);
}).listen(Number(MODEL_PORT), '127.0.0.1', () => console.log(`listening on port ${MODEL_PORT}`));

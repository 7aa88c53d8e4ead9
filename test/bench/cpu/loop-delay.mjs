// node --import loop-delay.mjs?file=PATH: records how late the event loop fires a 10 ms timer. At exit, it writes a JSON array of
// [epoch ms, delay in ms] pairs.
import { writeFileSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

const EVERY_MS = 10;
const file = new URL(import.meta.url).searchParams.get('file');

// Worker threads inherit the --import flag.
if (isMainThread) {
  const looks = [];
  let due = performance.now() + EVERY_MS;
  const look = () => {
    const now = performance.now();
    looks.push([Date.now(), Math.max(0, now - due)]);
    due = now + EVERY_MS;
    setTimeout(look, EVERY_MS).unref();
  };
  setTimeout(look, EVERY_MS).unref();
  process.on('exit', () => writeFileSync(file, JSON.stringify(looks)));
}

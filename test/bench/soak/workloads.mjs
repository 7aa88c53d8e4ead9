const page = (start) => start.padEnd(50_000, ' <p>text</p>');
/** Returns an equal string that is part of a page, as the match of a regular expression is. */
const cut = (text) => page(text).slice(0, text.length);

/** Each job handles at least 50 kB that it must not keep. `maxBytes` limits the heap per job, and `state` is the job's final state. */
export const WORKLOADS = {
  'new keys and tenants': {
    request: (n) => ({
      dedupeKey: cut(`/articles/page-${n}`),
      group: { key: cut(`tenant-${n}.example`), limit: 1 },
      meta: { referrer: cut(`/sections/page-${n}`) },
    }),
    handler: () => undefined,
    state: 'done',
    maxBytes: 4000,
  },
  'large error texts': {
    request: () => ({ maxAttempts: 2, backoff: { baseMs: 0 } }),
    handler({ id }, ctx) {
      ctx.log(page(`the response to ${id} was`));
      throw new Error(page(`cannot parse the response to ${id}`));
    },
    state: 'dead',
    maxBytes: 10_000,
  },
  'steps with timeouts': {
    request: () => ({}),
    handler: (_, ctx) => ctx.step('call', callApi, { timeoutMs: 60_000 }),
    state: 'done',
    maxBytes: 4000,
  },
};

/** Like some API clients, this never removes its listener. */
function callApi({ signal }) {
  const request = new Array(7000).fill(0);
  signal.addEventListener('abort', () => request.pop());
}

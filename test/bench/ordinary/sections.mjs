import { BASELINE, revisionOf } from '../lib/checkouts.mjs';
import { shown } from '../lib/format.mjs';
import { compareTurns } from '../lib/statistics.mjs';
import { STORAGES } from './contenders.mjs';
import { PLAINJOB_POLL_MS } from './lean-libraries.mjs';
import { LOADS } from './loads.mjs';

const warmUpOf = (load) => shown(LOADS[load].warmUpCalls, 0);

const methodOf = (turns) => `Each library has its own process and its own empty storage. After a warm-up, the \
libraries take ${turns} turns of ${LOADS.enqueue.sliceMs} ms, or of ${LOADS.heavy.sliceMs} ms with 32 callers and in "${LOADS.single.title}". \
This table shows the fastest of the libraries that were compared in each load, and the next table shows the others. \
Every turn gives one ratio. A row \
shows the turn with the median ratio, so its ratio is the quotient of its two rates, which are calls or jobs per second. The last column is the \
range of the middle half of the ratios. If that range includes 1, the ratio is in parentheses, because the difference may be noise. \
The machine's speed drifts, so do not compare the rates of different rows.

- The warm-up has at least ${warmUpOf('enqueue')} calls or jobs. It has ${warmUpOf('result')} with an awaited result, ${warmUpOf('steps')} with \
durable steps and ${warmUpOf('count')} with counts. A new process is slower for its first few thousand calls.
- A payload has 230 bytes, and the handlers are empty. Every library has its default settings, with the following exceptions. \
Batched graphile-worker claims 128 \
jobs ahead and completes them in batches. Bee-Queue has \`getEvents\`, \`sendEvents\` and \`storeJobs\` turned off, which saves work. \
An idle worker of plainjob polls every ${PLAINJOB_POLL_MS} ms. Batched GroupMQ has \`autoBatch\`, and runs only with 32 callers, because a single \
caller would wait 10 ms for each batch. With batches of 32, it waits at most 1 ms. \
GroupMQ is set to keep its finished jobs, as orchd, BullMQ, Bee-Queue and plainjob do.
- A rival's enqueue is as durable as orchd's. On Redis, the server syncs its append-only file once a second. The write-ahead log (WAL) syncs every \
write, so its rivals run on PostgreSQL, on SQLite with \`synchronous = FULL\`, or on Redis with \`appendfsync always\`. \
The rows with "interval" compare \`fsync: 'interval'\` with plainjob's default, which does not sync each commit either.
- Acks are not equally durable. On the WAL, a worker starts its next job before its last acks are synced, whereas BullMQ, Bee-Queue and plainjob wait for each sync. A \
power cut can therefore repeat several finished jobs, which delivery at least once allows. This favors orchd, especially with few workers.
- A single caller makes one call at a time. If it awaits results, four workers produce them. They run in its own process with their own \
connections, or in another process. BullMQ's \`QueueEvents\` is open only in these loads.
- One or four workers run a backlog of up to 28,000 jobs, and a turn stops early if they empty it. Between their turns, they are held in the handler. On PostgreSQL, \`VACUUM ANALYZE\` runs after each refill.
- With one caller and one worker, or 32 callers and 16 workers, a turn lasts until its last job has run. In transactions, each of the 32 callers also inserts a row.
- plainjob's calls are synchronous, so its workers start when the callers of a turn have finished.
- With ordered groups, 32 callers enqueue into 100 groups in rotation, and 16 workers run one job of each group at a time. GroupMQ requires a \
group for every job, so it uses these groups in the other loads too.
- With durable steps, 32 callers each start a job and await its result. DBOS runs a workflow in its caller, without a queue.`;

const labelOf = ({ storage, load }) => `${STORAGES[storage].title}, ${LOADS[load].title}`;

/** Compares orchd with each rival of a load, starting with the fastest. */
function rivalsIn({ storage, rates }) {
  return STORAGES[storage].rivals
    .filter(({ name }) => name in rates)
    .map(({ name }) => ({ name, ...compareTurns(rates.orchd, rates[name]) }))
    .sort((a, b) => a.ratio - b.ratio);
}

/** Small rates get a decimal, so that their quotient is still the ratio. */
const rateOf = (rate) => shown(rate, rate < 200 ? 1 : 0);

function cellsOf({ value, other, ratio, low, high }) {
  const mayBeNoise = low <= 1 && high >= 1;
  return [rateOf(value), rateOf(other), mayBeNoise ? `(${shown(ratio, 2)})` : shown(ratio, 2), `${shown(low, 2)}-${shown(high, 2)}`];
}

/** Returns the line that reports the progress of a run. */
export function summaryOf(result) {
  if (result.rates.encrypted)
    return `${labelOf(result)}: ${cellsOf(compareTurns(result.rates.orchd, result.rates.encrypted))[2]} times as long with a key`;
  const [{ name, ratio, value, other }] = rivalsIn(result);
  return `${labelOf(result)}: ${shown(ratio, 2)} times ${name} (${rateOf(value)} / ${rateOf(other)})`;
}

/** Each result is `{ storage, load, rates }`, where `rates` lists the turns of each contender. */
export function sectionsOf(all, turns) {
  const results = all.filter(({ load }) => !['count', 'prefetch', 'large-payload'].includes(load) && !LOADS[load].comparesEncryption);
  const prefetchRows = (wanted) =>
    all
      .filter(({ load }) => load === wanted)
      .flatMap(({ storage, rates }) =>
        Object.entries({ 'default settings': rates.orchd, '`prefetch: 128`': rates.prefetching }).flatMap(([label, orchd]) =>
          rivalsIn({ storage, rates: { ...rates, orchd } }).map((rival) => [label, rival.name, ...cellsOf(rival)]),
        ),
      );
  const countRows = all
    .filter(({ load }) => load === 'count')
    .map(({ storage, rates }) => [
      STORAGES[storage].title,
      ...[compareTurns(rates.orchd, rates.uncounted), rivalsIn({ storage, rates })[0]].flatMap((turn) => cellsOf(turn).slice(2)),
    ]);
  const largePayloadRows = all
    .filter(({ load }) => load === 'large-payload')
    .flatMap((result) => rivalsIn(result).map((rival) => [labelOf(result), rival.name, ...cellsOf(rival)]));
  const rivalRows = (select) =>
    results.flatMap((result) => select(rivalsIn(result)).map((rival) => [labelOf(result), rival.name, ...cellsOf(rival)]));
  const pairRows = (name, other, from = results) =>
    from
      .filter(({ rates }) => rates[name] && rates[other])
      .map((result) => [labelOf(result), ...cellsOf(compareTurns(result.rates[name], result.rates[other]))]);
  const columns = (...names) => ['', ...names, 'ratio', 'middle half'];
  return [
    {
      title: 'orchd and the fastest library compared',
      about: methodOf(turns),
      columns: columns('library', 'orchd', 'rival'),
      rows: rivalRows((rivals) => rivals.slice(0, 1)),
      runs: all,
    },
    {
      title: 'The other rivals',
      about: 'These libraries took part in the same turns.',
      columns: columns('library', 'orchd', 'rival'),
      rows: rivalRows((rivals) => rivals.slice(1)),
    },
    {
      title: 'Prefetching',
      about: `One worker runs a backlog on PostgreSQL, in ${turns} turns of ${LOADS.prefetch.sliceMs} ms. The turns are longer because a library that claims ahead can start one with up to 128 jobs in its buffer. They are separate from the shorter turns of "one job at a time" above, so the ratio to graphile-worker can differ between the tables. orchd keeps its finished jobs, whereas graphile-worker deletes them.`,
      columns: columns('library', 'orchd', 'rival'),
      rows: prefetchRows('prefetch'),
    },
    {
      title: 'Prefetching with groups',
      about: `A second process of orchd took part in "Redis, ${LOADS.groups.title}" with \`prefetch: 128\`.`,
      columns: columns('library', 'orchd', 'rival'),
      rows: prefetchRows('groups'),
    },
    {
      title: 'Counting',
      about:
        'One caller counts the queue after each enqueue. The queue starts with 30,000 waiting and 1,000 finished jobs. BullMQ does the same, and a second process of orchd only enqueues, in the same turns.',
      columns: ['', 'orchd / enqueueing alone', 'middle half', 'orchd / BullMQ', 'middle half'],
      rows: countRows,
    },
    {
      title: 'Large payloads',
      about: `Eight callers each enqueue a JSON array of 1,000 objects, which has 200 kB, after a warm-up of ${warmUpOf('large-payload')} calls. The rates are enqueues per second of the producer's CPU time, so 200 means 5 ms for each enqueue.`,
      columns: columns('library', 'orchd', 'rival'),
      rows: largePayloadRows,
    },
    {
      title: 'Mixed jobs',
      about:
        'A second process of orchd took part with five job types, three priorities and two metadata entries per job. Plain jobs have one type.',
      columns: columns('mixed', 'plain'),
      rows: pairRows('mixed', 'orchd'),
    },
    {
      title: 'Encryption',
      about: `Two processes of orchd take ${turns} turns of ${LOADS['encrypted-backlog'].sliceMs} ms, and one of them has \`encryptionKeys\`. A payload has 230 bytes, and the handlers are empty. A backlog decrypts one payload per job, and an enqueue encrypts one. The ratio shows how many times as long the same work takes with a key.`,
      columns: columns('without a key', 'with a key'),
      rows: pairRows('orchd', 'encrypted', all),
    },
    {
      title: 'Another version of orchd',
      hasBaseline: true,
      about: BASELINE && `The baseline is orchd at ${revisionOf(BASELINE)}, to which \`BENCH_BASELINE\` pointed.`,
      columns: columns('orchd', 'baseline'),
      rows: pairRows('orchd', 'baseline', all),
    },
  ].filter(({ rows }) => rows.length > 0);
}

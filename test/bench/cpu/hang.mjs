import { shown } from '../lib/format.mjs';
import { runScript } from '../lib/processes.mjs';
import { percentile } from '../lib/statistics.mjs';
import { figure } from '../lib/report.mjs';

const HANGS = 200;
const HB_TIMEOUT_MS = 100;

/** Measures how quickly a hung thread is detected and terminated. */
export async function hang({ quick, progress }) {
  progress('hang');
  const hangs = quick ? HANGS / 5 : HANGS;
  const { found_ms, gone_ms, threads_left } = await runScript('cpu-child.mjs', [
    'hang',
    JSON.stringify({ hangs, hbTimeoutMs: HB_TIMEOUT_MS }),
  ]);
  const line = (name, values) => [name, values.length, ...[50, 99, 100].map((rank) => shown(percentile(values, rank), 1))];
  return {
    title: 'A hung thread',
    about:
      `One job at a time sends a heartbeat and then loops forever, with a heartbeat timeout of ${HB_TIMEOUT_MS} ms. "Found" is the time from that heartbeat ` +
      'to the requeue. "Gone" is the time from the requeue until the thread has exited and stops using a core.',
    columns: ['', 'hangs', 'p50 ms', 'p99 ms', 'worst ms'],
    rows: [line('found', found_ms), line('gone', gone_ms)],
    figures: [
      figure('found, p99', percentile(found_ms, 99), { unit: 'ms', digits: 1 }),
      figure('threads left at the end', threads_left, { digits: 0 }),
    ],
    runs: { found_ms, gone_ms },
  };
}

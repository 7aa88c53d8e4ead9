import type { Refusal } from './answer.js';
import type { Audit } from './audit.js';
import type { Ledger, LedgerEntry, Standing } from './ledger.js';
import type { Options } from './options.js';

export type Ending = 'drained' | 'time-out' | 'interrupted' | 'refused';

export interface Outcome {
  readonly options: Options;
  readonly ledger: Ledger;
  readonly audit: Audit;
  readonly ending: Ending;
  readonly refusal: Refusal | undefined;
  readonly submitMs: number;
  readonly totalMs: number;
}

export const EXIT = { ok: 0, lost: 1, timedOut: 2, internal: 70, badFlag: 78 } as const;

/** Formats the result as one JSON line with its keys in alphabetical order. */
export function resultLine({ options, audit, submitMs, totalMs }: Outcome): string {
  const { done, dead, cancelled, retried, requeued } = audit;
  const seconds = totalMs / 1000;
  return JSON.stringify({
    // The percentage is rounded down, so 100 means that every job is done.
    completion_pct: Math.floor((done * 100_000) / options.jobs) / 1000,
    dead,
    done,
    jobs: options.jobs,
    label: options.label,
    requeued,
    retried,
    submit_s: round(submitMs / 1000, 3),
    throughput_jobs_s: seconds > 0 ? round((done + dead + cancelled) / seconds, 1) : 0,
    total_s: round(seconds, 3),
  });
}

/** A lost job takes precedence, so even a run that timed out or was interrupted exits with 1. */
export function exitCode({ ending, audit, refusal }: Outcome): number {
  if (audit.lost.length > 0 || audit.undone.length > 0) return EXIT.lost;
  if (refusal ?? audit.refusal) return EXIT.lost;
  if (ending !== 'drained' || audit.unchecked.length > 0) return EXIT.timedOut;
  // An unfinished job counts as lost, because the queue was reported as empty.
  return audit.unfinished.length > 0 ? EXIT.lost : EXIT.ok;
}

/** Returns the warnings that accompany the result line. A successful run has none. */
export function remarks(outcome: Outcome): string[] {
  const { ending, audit, ledger, options, totalMs } = outcome;
  const refusal = outcome.refusal ?? audit.refusal;
  const lines: string[] = [];
  if (refusal) {
    const name = `${refusal.status} ${refusal.code}`.trimEnd();
    lines.push(`${outcome.refusal ? 'a submit' : 'a read'} was rejected with ${name}: ${refusal.detail}`);
  }
  if (ending === 'time-out') lines.push(`timed out after ${round(totalMs / 1000, 3)} s`);
  if (ending === 'interrupted') lines.push(`interrupted after ${round(totalMs / 1000, 3)} s, so the result is partial`);
  describe(lines, audit.lost, 'acknowledged, then lost');
  describe(lines, audit.undone, 'reported as finished, then as unfinished');
  describe(lines, audit.unfinished, ending === 'drained' ? 'unfinished although the queue is empty' : 'not finished yet');
  describe(lines, audit.unchecked, 'could not be read or verified');
  if (audit.cancelled > 0) lines.push(`${audit.cancelled} cancelled by another client`);
  const unacked = options.jobs - ledger.acked;
  if (unacked > 0) lines.push(`${unacked} not acknowledged: ${standings(ledger)}`);
  if (ending === 'time-out' && unacked + audit.unfinished.length + audit.unchecked.length === 0)
    lines.push('every job of this run has finished, but /stats still counts unfinished jobs of other clients');
  return lines;
}

const MAX_LISTED_IDS = 10;

function describe(lines: string[], entries: readonly LedgerEntry[], what: string): void {
  if (entries.length === 0) return;
  const names = entries.slice(0, MAX_LISTED_IDS).map((entry) => entry.id);
  const more = entries.length > MAX_LISTED_IDS ? `, and ${entries.length - MAX_LISTED_IDS} more` : '';
  lines.push(`${entries.length} ${what}: ${names.join(', ')}${more}`);
}

function standings(ledger: Ledger): string {
  const counts = new Map<Standing, number>();
  for (const { standing } of ledger.entries) {
    if (standing !== 'acked') counts.set(standing, (counts.get(standing) ?? 0) + 1);
  }
  return [...counts].map(([standing, count]) => `${count} ${standing}`).join(', ');
}

function round(value: number, digits: number): number {
  return Number(value.toFixed(digits));
}

import { LONG_SEARCH, MAX_SUMMARY_GROUPS, SUMMARY_STRIDE } from '../shared-rules/ancestor-search.js';
import { parentFamilyOf } from './family.js';
import type { JobEntry, ParentLink } from './job-entry.js';
import type { JobStore } from './job-store.js';
import { inSameGroup } from './ranking.js';

/** See ancestor-search.ts. */
interface Summary {
  readonly groups: ReadonlySet<string>;
  /** The parent that was missing at the top of the chain. An import may still deliver it, which makes the summary incomplete. */
  readonly missing: ParentLink | undefined;
}

/** Finds the ancestors that have to lend their slots to a new job (R19). */
export class LenderSearch {
  readonly #summaries = new WeakMap<JobEntry, Summary>();

  constructor(private readonly jobs: JobStore) {}

  /** Returns the ancestors that the caller must mark. */
  lendersOf(child: JobEntry): JobEntry[] {
    const path: JobEntry[] = [];
    let known: Summary | undefined;
    for (let above = this.jobs.parentOf(child); above !== undefined; above = this.jobs.parentOf(above)) {
      if (path.length >= SUMMARY_STRIDE) known = this.#summaryWithout(groupOf(child), above);
      if (known !== undefined) break;
      path.push(above);
      // The arrival of this ancestor has marked those above it.
      if (path.length < LONG_SEARCH && inSameGroup(child, above)) break;
    }
    if (path.length >= LONG_SEARCH) this.#summarize(path, child, known ?? { groups: new Set(), missing: parentFamilyOf(path.at(-1)!) });
    return path.filter((above) => isUnmarked(above) && inSameGroup(child, above));
  }

  #summaryWithout(group: string, entry: JobEntry): Summary | undefined {
    const summary = this.#summaries.get(entry);
    if (summary === undefined || summary.groups.has(group)) return undefined;
    return summary.missing !== undefined && this.jobs.find(summary.missing) !== undefined ? undefined : summary;
  }

  #summarize(path: readonly JobEntry[], child: JobEntry, known: Summary): void {
    const groups = new Set(known.groups);
    for (let distance = path.length; distance > 0; distance--) {
      const above = path[distance - 1]!;
      if (isUnmarked(above) && !inSameGroup(child, above)) groups.add(groupOf(above));
      if (groups.size > MAX_SUMMARY_GROUPS) return;
      if (distance % SUMMARY_STRIDE !== 0 || distance + SUMMARY_STRIDE > path.length) continue;
      this.#summaries.set(above, { groups: new Set(groups), missing: known.missing });
    }
  }
}

function isUnmarked({ keys }: JobEntry): boolean {
  return keys?.group?.keepSlot === true && !keys.lendsSlot;
}

function groupOf({ queue, keys }: JobEntry): string {
  return `${queue} ${keys!.group!.key}`;
}

// Runs scenarios on two versions, and shrinks each kind of difference to a short scenario.
import { commitSeed, SeededRandom } from '../harness/seeded-random.js';
import { printScenario, smallerScenarios, type Action, type Scenario } from './scenario.js';
import { Stage } from './stage.js';
import { alertedMetrics, type Version } from './version.js';

export interface Difference {
  /** The action after which the versions differ, or `scrape`. */
  readonly action: Action['kind'] | 'scrape';
  /** For example `['answer', 'count']`, `['jobs', 'order', 'state']` or `['metrics', 'orchd_jobs{state="dead"}']`. */
  readonly path: readonly string[];
  readonly before: unknown;
  readonly after: unknown;
}

interface Observation {
  readonly action: Difference['action'];
  readonly seen: { readonly rejection?: string | null; readonly [part: string]: unknown };
}

const PRINTED_DIFFERENCES = 12;

export class Comparison {
  constructor(
    private readonly before: Version,
    private readonly after: Version,
    private readonly isKnown: (difference: Difference, scenario: Scenario, all: readonly Difference[]) => boolean = () => false,
  ) {}

  /** Resolves with a report for each kind of difference. The n-th scenario has the seed of the test run plus n. */
  async explore(count: number, generate: (random: SeededRandom) => Scenario): Promise<string[]> {
    const reports = new Map<string, string>();
    for (let seed = commitSeed(); seed < commitSeed() + count; seed++) {
      const scenario = generate(new SeededRandom(seed));
      const found = await this.differences(scenario);
      if (found.length === 0 || reports.has(kindOf(found))) continue;
      reports.set(kindOf(found), `${kindOf(found)} (ORCHD_TEST_SEED=${seed})\n${await this.#shrink(scenario, found)}`);
    }
    return [...reports.values()];
  }

  /** Resolves with the unknown differences in the order of the actions. */
  async differences(scenario: Scenario): Promise<Difference[]> {
    const released = await this.#play(this.before, scenario);
    const current = await this.#play(this.after, scenario, released);
    return released
      .flatMap(({ action, seen }, i) => compare(seen, current[i]!.seen).map((difference) => ({ action, ...difference })))
      .filter((difference, _, all) => !this.isKnown(difference, scenario, all));
  }

  #play(version: Version, scenario: Scenario, released: readonly Observation[] = []): Promise<Observation[]> {
    return Stage.with(version, scenario, async (stage) => {
      const observations: Observation[] = [];
      for (const [i, action] of scenario.actions.entries()) {
        // A later version may accept a call that the release rejects.
        const skipped = released[i]?.seen.rejection;
        const { answer, rejection } = await stage.act(action, { isSkipped: Boolean(skipped) });
        if (action.kind === 'enqueue' && rejection) throw new Error(`the scenario could not start: ${rejection}`);
        observations.push({ action: action.kind, seen: { rejection: skipped ?? rejection, answer, jobs: await stage.jobs() } });
      }
      if (!scenario.isScraped) return observations;
      return [...observations, { action: 'scrape', seen: { metrics: await stage.scrape(alertedMetrics(this.before, this.after)) } }];
    });
  }

  async #shrink(scenario: Scenario, found: readonly Difference[]): Promise<string> {
    for (const less of smallerScenarios(scenario)) {
      const remaining = await this.differences(less);
      if (remaining.length > 0 && kindOf(remaining) === kindOf(found)) return this.#shrink(less, remaining);
    }
    const lines = found.map(
      ({ action, path, before, after }) => `  after ${action}, ${path.join('.')}: ${JSON.stringify(before)} -> ${JSON.stringify(after)}`,
    );
    return [printScenario(scenario), ...lines.slice(0, PRINTED_DIFFERENCES)].join('\n');
  }
}

/** Describes what differs first, without the job's name and the labels of a series, and the first state that differs. */
function kindOf(found: readonly Difference[]): string {
  const { path } = found[0]!;
  const first = (path[0] === 'jobs' ? path.toSpliced(1, 1) : path).join('.').replace(/\{.*/, '');
  const state = found.find((difference) => difference.path.at(-1) === 'state');
  return state ? `${first}, ${String(state.after)} instead of ${String(state.before)}` : first;
}

/** An object may gain fields, but a map must keep its keys. */
function compare(before: unknown, after: unknown, path: readonly string[] = []): Omit<Difference, 'action'>[] {
  if (before instanceof Map && after instanceof Map) {
    const keys = [...new Set([...before.keys(), ...after.keys()] as string[])].sort();
    return keys.flatMap((key) => compare(before.get(key), after.get(key), [...path, key]));
  }
  if (isRecord(before) && isRecord(after)) return Object.keys(before).flatMap((key) => compare(before[key], after[key], [...path, key]));
  return JSON.stringify(before) === JSON.stringify(after) ? [] : [{ path, before, after }];
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

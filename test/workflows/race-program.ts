// Generated handlers that race and join waits, and a model that runs them without a storage or a replay.
import { setImmediate } from 'node:timers/promises';
import type { WorkflowContext } from 'orchd';
import type { SeededRandom } from '../harness/seeded-random.js';

export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;

/**
 * In `modelOf`, a signal is sent `ms` after the job's start, and the other waits take that long. No two waits of a program have the same
 * minute. Only the programs of `step-races.ts` have the kind `step`.
 */
export interface Wait {
  readonly kind: 'signal' | 'timeout' | 'sleep' | 'children' | 'step';
  readonly id: string;
  readonly ms: number;
}

export type Node =
  | Wait
  | { readonly kind: 'ctx.race'; readonly id: string; readonly nodes: readonly Wait[] }
  | { readonly kind: 'race' | 'any' | 'all' | 'sequence'; readonly id: string; readonly nodes: readonly Node[] };

export function generateRaces(random: SeededRandom, kinds: readonly Wait['kind'][]): Node {
  let count = 0;
  const several = <T>(make: () => T): T[] => Array.from({ length: random.between(2, 3) }, make);
  const minutes = Array.from({ length: 59 }, (_, i) => i + 1);
  const wait = (): Wait => {
    const [minute] = minutes.splice(random.between(0, minutes.length - 1), 1);
    return { kind: random.pick(kinds), id: `w${++count}`, ms: random.between(0, 3) * HOUR + minute! * MINUTE };
  };
  const node = (depth: number): Node => {
    if (depth === 3 || (depth > 0 && random.next() < 0.5)) return wait();
    const kind = random.pick(['race', 'race', 'any', 'all', 'sequence', 'ctx.race'] as const);
    const id = `n${++count}`;
    return kind === 'ctx.race' ? { kind, id, nodes: several(wait) } : { kind, id, nodes: several(() => node(depth + 1)) };
  };
  // The last wait makes a later delivery replay everything, after all losers have been satisfied.
  return { kind: 'sequence', id: 'root', nodes: [node(0), { kind: 'signal', id: 'last', ms: 6 * HOUR }] };
}

export function waitsOf(node: Node): Wait[] {
  return 'nodes' in node ? node.nodes.flatMap(waitsOf) : [node];
}

export function print(node: Node): string {
  return 'nodes' in node ? `${node.id}:${node.kind}(${node.nodes.map(print).join(', ')})` : `${node.id}:${node.kind}`;
}

export type Calls = Pick<WorkflowContext, 'race' | 'step'> & {
  wait(wait: Wait): Promise<void>;
  /** Makes a call for `ctx.race`, if `wait` does not return the promise of the call itself. */
  entrant?(wait: Wait): Promise<void>;
};

/** `see` receives the value of each combinator. */
export async function runNode(node: Node, calls: Calls, see: (id: string, value: unknown) => void): Promise<unknown> {
  if (!('nodes' in node)) return calls.wait(node).then(() => node.id);
  const run = (inner: Node): Promise<unknown> => runNode(inner, calls, see);
  let value: unknown;
  if (node.kind === 'ctx.race') value = (await calls.race(node.nodes.map((wait) => calls.entrant?.(wait) ?? calls.wait(wait)))).name;
  else if (node.kind === 'race') value = await Promise.race(node.nodes.map(run));
  else if (node.kind === 'any') value = await Promise.any(node.nodes.map(run));
  else if (node.kind === 'all') {
    const arrivals: unknown[] = (value = []);
    await Promise.all(node.nodes.map(async (inner) => arrivals.push(await run(inner))));
  } else {
    const values: unknown[] = (value = []);
    for (const inner of node.nodes) values.push(await run(inner).then((each) => calls.step(`after-${inner.id}`, () => each)));
  }
  see(node.id, value);
  return value;
}

/** A step that finishes by itself would race against the waits, and no model could predict the winner. */
export const skipStep = ((_name: string, run: () => unknown) => Promise.resolve(run())) as Calls['step'];

/** Resolves with the JSON of each combinator's value. A worker runs only in these hours, so a wait starts in one of them. */
export async function modelOf(program: Node, worksIn: (hour: number) => boolean): Promise<Map<string, string>> {
  const values = new Map<string, string>();
  const pending: { at: number; resolve: () => void }[] = [];
  const names = new Map<unknown, string>();
  let now = 0;
  const calls = {
    wait({ kind, id, ms }: Wait) {
      const promise = new Promise<void>((resolve) => pending.push({ at: kind === 'signal' ? ms : now + ms, resolve }));
      names.set(promise, id);
      return promise;
    },
    race: (waits: Promise<void>[]) => Promise.race(waits.map((wait) => wait.then(() => ({ name: names.get(wait) })))),
    step: skipStep,
  } as unknown as Calls;
  void runNode(program, calls, (id, value) => values.set(id, JSON.stringify(value)));
  while (!values.has(program.id)) {
    const [first] = pending.sort((a, b) => a.at - b.at);
    if (first!.at <= now && worksIn(now / HOUR)) pending.shift()!.resolve();
    else now += HOUR;
    await setImmediate();
  }
  return values;
}

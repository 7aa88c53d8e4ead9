// A handler as data: how it is generated, printed and made smaller. interpreter.mjs runs it.
import type { SeededRandom } from '../harness/seeded-random.js';

export const COMBINATORS = ['all', 'allSettled', 'race', 'any'] as const;

/** A `flaky` step fails in its first attempt. A `broken` step or child fails until the operator has repaired it. */
export type Statement = { readonly id: string } & (
  | { readonly kind: 'step'; readonly mode: 'ok' | 'flaky' | 'broken' | 'deadline' }
  | { readonly kind: 'signal'; readonly mode: 'early' | 'late' | 'never' }
  /** The handler stops waiting for `slow` children before they start, and for `busy` children while they run. */
  | { readonly kind: 'children'; readonly mode: 'ok' | 'broken' | 'slow' | 'busy'; readonly read: 'results' | 'states' }
  /** The source of a fan-out fails after `rows` requests until the operator has repaired it, and then yields two more. */
  | { readonly kind: 'fanOut'; readonly rows: number }
  /** `io` awaits something outside of a step, and `once` is a sleep that later deliveries skip. */
  | { readonly kind: 'sleep' | 'io' | 'once' }
  /** A read outside of a step fails the first time, the second time or always. `check` throws without awaiting anything. */
  | { readonly kind: 'read'; readonly mode: 'first' | 'second' | 'always' }
  | { readonly kind: 'check'; readonly mode: 'shutdown' | 'discard' }
  /** This is `Promise.all` behind a concurrency limiter, which starts each block when the previous one has settled. */
  | { readonly kind: 'limited'; readonly blocks: Block[] }
  | { readonly kind: 'version'; readonly version: number }
  /** The blocks are the `try` block and the `catch` block. */
  | { readonly kind: 'try'; readonly blocks: Block[]; readonly exit: 'continue' | 'return' | 'rethrow' | 'throw' }
  | { readonly kind: (typeof COMBINATORS)[number]; readonly blocks: Block[] }
);
export type Block = readonly Statement[];

export interface Program {
  readonly body: Block;
  /** Whether the handler has the option `steps`. */
  readonly hasAttempts: boolean;
  /** How the handler undoes its work after a failure. Such a program also has code that fails or waits outside of steps. */
  readonly undo?: 'cancelOnFailure' | 'catch';
}

export function generate(random: SeededRandom, undo?: Program['undo'], { fanOuts = false } = {}): Program {
  let ids = 0;
  const id = (): string => `n${++ids}`;
  const several = <T>(low: number, high: number, make: () => T): T[] => Array.from({ length: random.between(low, high) }, make);
  const step = (): Statement => ({ id: id(), kind: 'step', mode: 'ok' });

  function outsideOfSteps(): Statement {
    const roll = random.between(0, 7);
    if (roll < 4) return { id: id(), kind: 'read', mode: random.pick(['first', 'first', 'second', 'always']) };
    if (roll < 5) return { id: id(), kind: 'check', mode: random.pick(['shutdown', 'discard']) };
    if (roll < 6) return { id: id(), kind: 'io' };
    return { id: id(), kind: 'children', mode: random.pick(['slow', 'busy']), read: 'states' };
  }

  function statement(depth: number, isConcurrent: boolean): Statement {
    const block = (concurrent: boolean): Block => several(1, 2, () => statement(depth + 1, concurrent));
    if (undo && random.next() < 0.35) return outsideOfSteps();
    // Children are enqueued 1,000 at a time, so only a long source leaves some of them behind when it fails.
    if (fanOuts && random.next() < 0.1) return { id: id(), kind: 'fanOut', rows: random.next() < 0.03 ? 1001 : random.between(0, 3) };
    const roll = random.between(depth < 3 && ids < 12 ? 0 : 7, 19);
    if (roll < 3) {
      const exit = random.pick(['continue', 'continue', 'rethrow', ...(isConcurrent ? [] : (['return', 'throw'] as const))] as const);
      return { id: id(), kind: 'try', exit, blocks: [block(isConcurrent), [step(), ...block(isConcurrent).slice(1)]] };
    }
    if (undo && roll < 5) return { id: id(), kind: 'limited', blocks: several(2, 3, () => block(true)) };
    if (roll < 7) return { id: id(), kind: random.pick(['all', 'all', ...COMBINATORS]), blocks: several(2, 3, () => block(true)) };
    if (roll < 14) return { id: id(), kind: 'step', mode: random.pick(['ok', 'ok', 'flaky', 'deadline', 'broken', 'broken', 'broken']) };
    if (roll < 16)
      return { id: id(), kind: 'children', mode: random.pick(['ok', 'broken', 'slow']), read: random.pick(['results', 'states']) };
    if (roll < 17) return { id: id(), kind: 'signal', mode: random.pick(['early', 'late', 'never']) };
    return { id: id(), kind: isConcurrent ? 'sleep' : random.pick(['sleep', 'io', depth === 0 ? 'once' : 'io']) };
  }

  const body = several(1, 3, () => statement(0, false));
  if (undo) return { body: [step(), ...body, step()], hasAttempts: true, undo };
  // `ctx.version` rejects while a call is pending, which a combinator can leave behind.
  if (!has(body, COMBINATORS)) body.splice(random.between(0, body.length), 0, { id: id(), kind: 'version', version: 2 });
  // A step and a sleep at the end make a later delivery replay everything.
  if (random.next() < 0.75) body.push(step(), { id: id(), kind: 'sleep' });
  return { body, hasAttempts: random.next() < 0.85 };
}

export function statementsOf(block: Block): Statement[] {
  return block.flatMap((statement) => [statement, ...('blocks' in statement ? statement.blocks.flatMap(statementsOf) : [])]);
}

export function has(block: Block, kinds: readonly Statement['kind'][]): boolean {
  return statementsOf(block).some(({ kind }) => kinds.includes(kind));
}

/** Yields the blocks that are one simplification away. */
export function* smaller(block: Block): Generator<Block> {
  for (const [i, statement] of block.entries()) {
    yield block.toSpliced(i, 1);
    if (statement.kind === 'step' && statement.mode !== 'ok') yield block.with(i, { ...statement, mode: 'ok' });
    if (statement.kind === 'fanOut' && statement.rows > 0) yield block.with(i, { ...statement, rows: 0 });
    if (!('blocks' in statement)) continue;
    const { blocks } = statement;
    for (const [j, inner] of blocks.entries()) {
      yield block.toSpliced(i, 1, ...inner);
      if (blocks.length > 2) yield block.with(i, { ...statement, blocks: blocks.toSpliced(j, 1) });
      for (const less of smaller(inner)) if (less.length > 0) yield block.with(i, { ...statement, blocks: blocks.with(j, less) });
    }
  }
}

export function print(block: Block): string {
  const printOne = (statement: Statement): string => {
    const { kind, ...rest } = statement;
    if (!('blocks' in statement)) return `${kind}(${Object.values(rest).join(', ')})`;
    const blocks = statement.blocks.map(print);
    if (statement.kind === 'try') return `try { ${blocks[0]} } catch { ${blocks[1]}; ${statement.exit} }`;
    return `${statement.id} = ${kind}([${blocks.map((inner) => `{ ${inner} }`).join(', ')}])`;
  };
  return block.map(printOne).join('; ');
}

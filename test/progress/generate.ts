// Generates a fleet from a seed. Below a job that keeps its slot, groups appear only in ascending order, which avoids the deadlock of two
// groups that the guide describes.
import { SeededRandom } from '../harness/seeded-random.js';
import { FAN_OUTS, GROUPS, times, WAITS, type Act, type Fleet, type Placement, type Step, type Workflow } from './fleet.js';

const MAX_DEPTH = 3;
const FOCUSES = ['cancel', 'cancel', 'cancel', 'bulk', 'room', 'order', 'limit', 'any', 'any'] as const;

/** What the jobs of one depth have in common. */
interface Level {
  readonly isGrouped: boolean;
  readonly keepSlot: true | undefined;
  readonly type: Workflow['type'];
  readonly step: Step['kind'];
}

export function generate(seed: number): Fleet {
  // This removes the undefined fields, so that shrinking does not try them.
  return JSON.parse(JSON.stringify(new Generator(new SeededRandom(seed)).fleet())) as Fleet;
}

/** Each fleet stresses one thing, and its jobs of one depth are mostly alike. Rare combinations are therefore frequent in some fleets. */
class Generator {
  readonly #focus: (typeof FOCUSES)[number];
  readonly #isSmall: true | undefined;
  /** The chance that a job differs from its level. */
  readonly #noise: number;
  readonly #priorityChance: number;
  readonly #levels: readonly Level[];

  constructor(private readonly random: SeededRandom) {
    this.#focus = random.pick(FOCUSES);
    this.#isSmall = this.#focus === 'room' || this.#chance(0.05);
    this.#noise = random.pick([0, 0, 0.1, 0.4]);
    this.#priorityChance = random.pick([0, 0, 0.3]);
    this.#levels = times(MAX_DEPTH + 1, (depth) => this.#newLevel(depth));
  }

  fleet(): Fleet {
    const { random } = this;
    const others = (counts: number[]): Act[] =>
      times(random.pick(counts), () => this.#act(random.pick(['any', 'any', 'any', 'enqueue', 'cancel', 'bulk'])));
    const enqueues = times(random.between(1, 2), () => this.#act('enqueue'));
    const acts = [...enqueues, ...others([0, 0, 1]), this.#act(this.#focus), ...others([0, 1, 2])];
    return { limits: GROUPS.map(() => random.pick([1, 2, 2, 3])), isSmall: this.#isSmall, acts };
  }

  #act(subject: (typeof FOCUSES)[number] | 'enqueue'): Act {
    const { random } = this;
    switch (subject) {
      case 'enqueue':
      case 'limit':
        return { kind: 'enqueue', job: this.#workflow(0, 0), copies: random.pick([undefined, 2, 3, 3]) };
      case 'cancel':
        return { kind: 'cancel', children: this.#chance(0.5), force: this.#chance(0.1), all: this.#chance(0.8) };
      case 'bulk':
        return {
          kind: 'bulk',
          action: random.pick(['cancel', 'cancel', 'cancel', 'delete']),
          children: this.#chance(0.7),
          backlog: this.#chance(this.#focus === 'bulk' ? 1 : 0.2) && this.#placement(this.#level(random.between(0, 1)), 0),
          parent: this.#chance(0.2) && { keepSlot: this.#chance(0.7) },
        };
      case 'order': {
        const job: Workflow = { ...this.#placement(this.#level(1), 0), keepSlot: undefined, type: this.#chance(0.5) && 'undo' };
        return { kind: 'endless', form: random.pick(['chain', 'chain', 'loop', 'relay']), job };
      }
      default:
        return random.pick<Act>([
          { kind: 'wait' },
          { kind: 'signal' },
          { kind: 'bulk', action: random.pick(['retry', 'run']) },
          { kind: 'override', group: random.pick([0, 0, 1]), limit: random.pick([1, 2, 4, undefined]) },
          { kind: random.pick(['pause', 'resume']) },
        ]);
    }
  }

  #workflow(depth: number, lowestGroup: number): Workflow {
    const level = this.#level(depth);
    const placement = this.#placement(level, lowestGroup);
    const lowestBelow = placement.keepSlot ? placement.group! : lowestGroup;
    const children = (): Workflow[] => times(this.random.between(1, depth === 0 ? 2 : 1), () => this.#workflow(depth + 1, lowestBelow));
    const step = (kind: Step['kind']): Step => {
      if (kind === 'flood') return { kind, children: [this.#placement(this.#level(1), lowestBelow)] };
      if (WAITS.some((wait) => wait === kind)) return { kind };
      return { kind, children: children(), hasTimeout: this.#chance(0.15), needsResults: this.#chance(0.5) };
    };
    const steps = [step(level.step), ...(this.#chance(0.3) ? [step(this.#wait())] : [])];
    const workflow = { ...placement, type: level.type, isTagged: this.#chance(depth === 0 ? 0.9 : 0.2), steps };
    // A child without a group wakes its parent while other workflows have the slots.
    if (this.#focus === 'limit' && depth === 0 && this.#chance(0.5)) return { ...workflow, children: [{}] };
    return { ...workflow, children: depth < 2 && this.#chance(0.06) ? children() : undefined };
  }

  #placement({ isGrouped, keepSlot }: Level, lowestGroup: number): Placement {
    const group = this.#chance(this.#noise) ? this.random.between(lowestGroup, GROUPS.length - 1) : lowestGroup;
    const priority = this.#chance(this.#priorityChance) && this.random.pick([4, 6]);
    return isGrouped ? { group, keepSlot, priority } : { queue: this.#chance(this.#noise) && 'other', priority };
  }

  #level(depth: number): Level {
    return this.#chance(this.#noise) ? this.#newLevel(depth) : this.#levels[depth]!;
  }

  #newLevel(depth: number): Level {
    const followsGuide = this.#focus === 'limit';
    const isCancelled = this.#focus === 'cancel';
    const fanOutChance = [0.9, isCancelled ? 0.9 : 0.5, 0.25, 0][depth]!;
    const step = this.#chance(fanOutChance) ? this.random.pick(['children', 'children', ...FAN_OUTS] as const) : this.#wait();
    return {
      isGrouped: followsGuide || this.#chance(this.#focus === 'bulk' && depth === 0 ? 0.4 : 0.8) === true,
      keepSlot: followsGuide || this.#chance(depth === 0 ? 0.7 : 0.4),
      type: isCancelled && depth === 0 ? 'strict' : this.random.pick([undefined, depth === 2 ? 'undo' : undefined, 'undo', 'strict']),
      step: this.#isSmall && depth === 0 && this.#chance(0.8) ? 'flood' : step,
    };
  }

  #wait(): Step['kind'] {
    return this.random.pick(['signal', 'signal', ...WAITS]);
  }

  #chance(chance: number): true | undefined {
    return this.random.next() < chance || undefined;
  }
}

import { exactNames } from '../chapters/exact-names.js';
import { settleRaces } from '../chapters/settle-races.js';
import type { Calls, Mutation } from './fault.fixture.js';

type Call = (...args: unknown[]) => Promise<unknown>;

const COLLATIONS = {
  case: (text: string) => text.toLowerCase(),
  punctuation: (text: string) => text.replace(/[-_]/g, ''),
  'trailing spaces': (text: string) => text.trimEnd(),
  'all but 191 characters': (text: string) => text.slice(0, 191),
  accents: (text: string) => text.replaceAll('é', 'e'),
  'Unicode normalization': (text: string) => text.normalize(),
  NUL: (text: string) => text.replaceAll('\0', ''),
  'the difference between ß and ss': (text: string) => text.replaceAll('ß', 'ss'),
  'the differences between emoji': (text: string) => text.replace(/\p{Extended_Pictographic}/gu, '?'),
};
type Collation = keyof typeof COLLATIONS;

/** The method replaces each string in its arguments with the first one that the collation considers equal. */
function ignores(what: string, method: keyof Calls, collation: Collation): Mutation {
  return {
    name: `the collation of ${what} ignores ${collation}`,
    noticedBy: exactNames,
    rule: `distinguishes similar ${what}`,
    walk: false,
    fault(sound) {
      const spellings = new Map<string, string>();
      const respell = (_: string, value: unknown): unknown => {
        if (typeof value !== 'string') return value;
        const folded = COLLATIONS[collation](value);
        if (!spellings.has(folded)) spellings.set(folded, value);
        return spellings.get(folded);
      };
      const call: Call = (...args) => (sound[method] as Call)(...(JSON.parse(JSON.stringify(args), respell) as unknown[]));
      return { [method]: call };
    },
  };
}

/** The method reports success if the job was active when it read the job, even if another call has settled the job since. */
function withoutLock(method: 'ack' | 'requeue' | 'release' | 'nack' | 'cancel'): Mutation {
  return {
    name: `${method} reads the job without a lock`,
    noticedBy: settleRaces,
    rule: `accepts either a ${method === 'ack' ? 'requeue' : method}`,
    walk: false,
    fault: (sound) => ({
      async [method](target: string | { id: string }, ...rest: unknown[]) {
        const job = await sound.get(typeof target === 'string' ? target : target.id);
        const call = (sound[method] as Call)(target, ...rest);
        return job?.state === 'active' ? call.catch(() => undefined) : call;
      },
    }),
  };
}

export const sqlMutations: readonly Mutation[] = [
  ...(['ack', 'requeue', 'release', 'nack', 'cancel'] as const).map(withoutLock),
  ...(Object.keys(COLLATIONS) as Collation[]).map((collation) => ignores('dedupe keys', 'enqueue', collation)),
  ignores('ids', 'get', 'case'),
  ignores('queues', 'claim', 'case'),
  ignores('types in a list', 'list', 'case'),
  ignores('types in a claim', 'claim', 'case'),
  ignores('groups', 'enqueue', 'accents'),
  ignores('unique keys', 'enqueue', 'accents'),
  ignores('steps', 'save', 'trailing spaces'),
  ignores('signal names', 'signals', 'case'),
  ignores('signal keys', 'signal', 'accents'),
  ignores('schedules', 'changeSchedule', 'case'),
  ignores('records', 'changeRecord', 'trailing spaces'),
];

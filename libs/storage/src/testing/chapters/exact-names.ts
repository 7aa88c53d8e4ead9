import { LIMITS, type NewJob } from '../../contract/index.js';
import assert from '../assert.js';
import type { KitCase, KitChapter, KitCondition } from '../kit-case.js';
import type { Workbench } from '../workbench.js';

// A collation, LIKE or an index on a prefix treats some of these strings as equal. Each list adds what its names may contain.
const WORDS = ['re-do', 'Re-Do', 're_do', 'redo'];
const ASCII = [...WORDS, 'redo ', 're%', 'a'.padStart(LIMITS.key, 'x'), 'b'.padStart(LIMITS.key, 'x')];
const UNICODE = [...ASCII, 'r\u00e9do', 're\u0301do', 'redo\0', 'ss', 'ß', '🙂', '🙃'];

type Write = (bench: Workbench, name: string, text: string) => Promise<unknown>;
type Read = (bench: Workbench, name: string) => Promise<readonly ({ payload: string } | { text: string | null } | null)[]>;

/** Stores a different value under each name, and expects each name to find only its own value. The job `host` is active meanwhile. */
function distinguishes(what: string, names: readonly string[], write: Write, read: Read, only?: KitCondition): KitCase {
  return {
    title: `distinguishes similar ${what}`,
    only: only && [only],
    async run(bench) {
      await bench.add({ id: 'host' });
      await bench.take();
      for (const [i, name] of names.entries()) await write(bench, name, String(i));
      for (const [i, name] of names.entries()) {
        const values = (await read(bench, name)).map((found) => found && ('payload' in found ? found.payload : found.text));
        assert.deepEqual(values, [String(i)], `${JSON.stringify(name)} finds its own value`);
      }
    },
  };
}

function add(fields: (name: string) => Partial<NewJob>): Write {
  return (bench, name, payload) => bench.add({ ...fields(name), payload });
}

const withId = add((id) => ({ id }));
const withQueue = add((queue) => ({ queue }));
const withType = add((type) => ({ type }));
const withDedupeKey = add((dedupeKey) => ({ dedupeKey, fingerprint: 'same' }));
const withGroup = add((key) => ({ group: { key, limit: 1 } }));
const withUniqueKey = add((key) => ({ unique: { key } }));
const save: Write = async (bench, name, text) => bench.adapter.save(await bench.get('host'), name, text);
const signal: Write = ({ adapter }, name, text) => adapter.signal('host', name, text);
const keyedSignal: Write = ({ adapter }, key, text) => adapter.signal('host', 'go', text, { key });
const schedule: Write = ({ adapter }, name, text) => adapter.changeSchedule({ name, expected: null, next: { text, dueAt: null } });
const record: Write = ({ adapter }, name, text) => adapter.changeRecord({ kind: 'kit', name, text });

const byRepeat: Read = async (bench, dedupeKey) => [await bench.get(await bench.add({ dedupeKey, fingerprint: 'same' }))];
const byStep: Read = async (bench, name) => (await bench.saved('host', { of: 'steps' })).filter((step) => step.name === name);
const bySignalKey: Read = async ({ adapter }, key) => (await adapter.signals('host')).filter((sent) => sent.key === key);

export const exactNames: KitChapter = {
  title: 'exact comparison of names',
  cases: [
    distinguishes('ids', WORDS, withId, async ({ adapter }, id) => [await adapter.get(id)]),
    distinguishes('dedupe keys', UNICODE, withDedupeKey, byRepeat),
    distinguishes('queues', WORDS, withQueue, (bench, queue) => bench.claim({ queue, limit: 10 })),
    distinguishes('types in a list', WORDS, withType, (bench, type) => bench.all({ type })),
    distinguishes('types in a claim', WORDS, withType, (bench, type) => bench.claim({ types: [type], limit: 10 }), 'types'),
    distinguishes('groups', UNICODE, withGroup, (bench, group) => bench.all({ group, state: 'ready' }), 'groups'),
    distinguishes('unique keys', UNICODE, withUniqueKey, async ({ adapter }, key) => [await adapter.getByKey('kit', key)], 'unique'),
    distinguishes('steps', ASCII, save, byStep, 'steps'),
    distinguishes('signal names', WORDS, signal, ({ adapter }, name) => adapter.signals('host', { name }), 'signals'),
    distinguishes('signal keys', UNICODE, keyedSignal, bySignalKey, 'signals'),
    distinguishes('schedules', WORDS, schedule, ({ adapter }, name) => adapter.schedules({ name }), 'schedules'),
    distinguishes('records', ASCII, record, ({ adapter }, prefix) => adapter.listRecords('kit', { prefix, limit: 1 })),
  ],
};

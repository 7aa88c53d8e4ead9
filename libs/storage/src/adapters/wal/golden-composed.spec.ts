import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { JobRecord } from '../../contract/index.js';
import { exportJobs, JobTable, type JobEntry } from '../../job-table/index.js';
import { assertComposed } from '../../testing/invariants.js';
import { jobsWithValues, runComposedBoot, type JobWithValues } from './golden-composed.fixture.js';
import { GoldenMachine, readGolden, withoutRank, writeGolden } from './golden.fixture.js';
import { findingsOf } from './log/recovery/inspection.js';
import { salvageLog } from './log/recovery/salvage.js';
import { encodeEvent, RecordDecoder } from './record-codec.js';

/*
 * This log has the records that 0.3.0 added, and every later version must read it the same way. It was generated with
 * `ORCHD_GOLDEN=write-composed npm run jest -- golden-composed`. If the writer changes, add a new directory and keep this one.
 */
const NAME = 'v2-composed/whole';
const JOBS_FILE = path.join(import.meta.dirname, 'golden', 'v2-composed', 'jobs.json');
const NOW = { wall: Date.UTC(2026, 0, 1, 0, 1), mono: 60_000 };

async function jobsIn(machine: GoldenMachine, dir = '/data'): Promise<JobWithValues[]> {
  const adapter = await machine.boot({ dir });
  return jobsWithValues(adapter).finally(() => adapter.close());
}

async function recordsIn(machine: GoldenMachine): Promise<string[]> {
  const records: string[] = [];
  for await (const finding of findingsOf(machine.fs, '/data')) if (finding.kind === 'batch') records.push(...finding.lines);
  return records;
}

function applied(records: readonly string[]): JobTable {
  const table = new JobTable({ random: () => 0.5 });
  const decoder = new RecordDecoder();
  for (const record of records) table.jobs.apply(decoder.decode(record));
  return table;
}

function replay(records: readonly string[]): JobTable {
  const table = applied(records);
  table.endReplay(NOW);
  return table;
}

const goldenMachine = () => new GoldenMachine(readGolden(NAME));
const goldenJobs = () => JSON.parse(readFileSync(JOBS_FILE, 'utf8')) as JobWithValues[];

if (process.env.ORCHD_GOLDEN === 'write-composed') {
  beforeAll(async () => {
    const machine = new GoldenMachine();
    await runComposedBoot(machine);
    writeGolden(NAME, machine.files());
    writeFileSync(JOBS_FILE, `${JSON.stringify(await jobsIn(goldenMachine()), null, 2)}\n`);
  });
}

describe('the golden log with groups, unique keys, children and steps', () => {
  it('has the records that this version writes, apart from generated ids and ranks', async () => {
    const machine = new GoldenMachine();
    await runComposedBoot(machine);
    const withoutIds = (records: string[]) => records.map((record) => record.replace(/"[\da-f-]{36}"/, '"generated"'));
    expect(withoutIds(await recordsIn(machine)).map(withoutRank)).toEqual(withoutIds(await recordsIn(goldenMachine())));
  });

  it('has every new kind of record, and has lost its first segment to compaction', async () => {
    const kinds = (await recordsIn(goldenMachine())).map((record) => record[2]);
    expect(kinds).toEqual(expect.arrayContaining(['J', 'S', 'w', 'v']));
    expect(readGolden(NAME).has('wal-0000000001.log')).toBe(false);
  });

  it('contains these jobs', async () => {
    expect(await jobsIn(goldenMachine())).toEqual(goldenJobs());
  });

  it.each(['copied', 'fresh'])('contains the expected %s jobs', async (name) => {
    const jobs = await jobsIn(goldenMachine());
    const job = (id: string) => jobs.find((each) => each.id === `${name}-${id}`)!;
    expect(['second', 'third', 'due'].map((id) => job(id).waitsFor ?? job(id).state)).toEqual(['ready', 'group', 'group']);
    expect(jobs.filter(({ unique }) => unique?.key === name)).toMatchObject([{ payload: 'new', meta: { trigger: '2' } }]);
    expect(job('parent')).toMatchObject({ waitsFor: 'children', children: { open: 1, done: 1, dead: 1, cancelled: 1 } });
    expect(job('parent').saved.map(({ text }) => text)).toEqual(['"a value"\n\t🐎', null, 'its error', 'its result']);
    expect(job('woken').state).toBe('ready');
    // This job reuses the id of a deleted parent, in the same millisecond.
    expect(job('deleted').children).toBeUndefined();
  });

  it('is copied completely by salvage', async () => {
    const machine = goldenMachine();
    const { lost } = await salvageLog({ fs: machine.fs, clock: machine.clock, from: '/data', to: '/new', segmentBytes: 8192 });
    expect(lost).toEqual([]);
    const withoutEpochs = (jobs: JobWithValues[]) => jobs.map(({ epoch: _epoch, ...job }) => job);
    expect(withoutEpochs(await jobsIn(machine, '/new'))).toEqual(withoutEpochs(goldenJobs()));
  });

  it('leads to the same jobs if copies overtake the last records, as they can on a full disk', async () => {
    const records = await recordsIn(goldenMachine());
    const contentOf = ({ jobs }: JobTable) => [...exportJobs(jobs, NOW).jobs].sort((a, b) => (a.id < b.id ? -1 : 1));
    const expected = contentOf(replay(records));
    for (let end = 4; end <= records.length; end++) {
      const { jobs } = applied(records.slice(0, end));
      const copies = jobs.all().map((entry) => encodeEvent({ kind: 'put', entry }).slice(0, -1));
      expect(contentOf(replay(records.toSpliced(end - 4, 0, ...copies)))).toEqual(expected);
    }
  });

  it('keeps limits, wakes parents and saves outcomes if any one record is lost, or all after it', async () => {
    const records = await recordsIn(goldenMachine());
    for (const damaged of records.flatMap((_, i) => [records.toSpliced(i, 1), records.slice(0, i)])) {
      const { jobs } = replay(damaged);
      const all: JobRecord[] = jobs.all().map((entry) => entry.toRecord());
      assertComposed(all);
      const lacksOutcome = ({ id: name, state, keys, detail }: JobEntry): boolean => {
        const parent = keys?.parentLink;
        if (parent === undefined || parent.isDeleted || jobs.find(parent) === undefined || detail?.finishedAt == null) return false;
        return jobs.families.find(parent)?.find({ name, state, text: null })?.value.state !== state;
      };
      expect(jobs.all().filter(lacksOutcome)).toEqual([]);
    }
  });
});

describe('the records of composed jobs', () => {
  const JOB = '["J","a","q","t",0,5,"ready",5,5,0,0,5,10,0,0,0,0,0,0,';

  it.each(['["v","a",5,"b","done",null,1]', `${JOB}{"parent":"p","parentCreatedAt":4,"parentDeleted":true}]\t{}`])(
    'survive decoding and encoding: %s',
    (line) => expect(encodeEvent(new RecordDecoder().decode(line))).toBe(`${line}\n`),
  );

  it('are rejected if they have an option that this version would ignore', () => {
    expect(() => new RecordDecoder().decode(`${JOB}{"deadline":1}]\t{}`)).toThrow(expect.objectContaining({ code: 'storage_damaged' }));
  });
});

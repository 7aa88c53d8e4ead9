import { beforeAll, describe, expect, it } from '@jest/globals';
import { chmodSync, cpSync, existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describeWith, JobClient, listAll, ROOT, ServiceFixture, type ServiceProcess } from '../harness/index.js';
import { SegmentFile, type BatchOnDisk } from '../harness/segment-file.js';

const NOBODY = 65_534;
const JOBS = 8;
/** The job whose batch is damaged. It is neither the first nor the last in its segment. */
const HIT = 1;
/** Together, the payloads overflow a pipe, and a segment holds only a few of them. */
const PAYLOAD = 'x'.repeat(20_000);
const API = ['--role', 'api', '--wal-segment-bytes', '65536'];
/** The service is a bundle. This makes the process exit if it loads the chunk that contains Nest. */
const WITHOUT_FRAMEWORKS = [
  '--import',
  dataUrl(`import { registerHooks } from 'node:module';
    registerHooks({
      load(url, context, next) {
        const module = next(url, context);
        if (String(module.source).includes('NestFactoryStatic')) throw new Error('Nest was loaded');
        return module;
      },
    });`),
] as const;

const original = new ServiceFixture('file');
const orchd = new ServiceFixture();
let sound: string;
/** The location of each job in the WAL. */
let places: readonly (BatchOnDisk & { readonly file: string })[];

beforeAll(async () => {
  sound = original.folder();
  const service = await original.start({ dataDir: sound, flags: API });
  const jobs = new JobClient(service);
  for (let n = 0; n < JOBS; n++) await jobs.accepted({ id: `job-${n}`, type: 't', payload: PAYLOAD });
  await service.kill();
  places = jobBatches(sound);
  expect(places).toHaveLength(JOBS);
  expect(new Set(places.map(({ file }) => file)).size).toBeGreaterThan(1);
});

function dataUrl(script: string): string {
  return `data:text/javascript,${encodeURIComponent(script)}`;
}

function segmentsOf(dir: string): SegmentFile[] {
  return readdirSync(dir)
    .filter((name) => name.endsWith('.log'))
    .sort()
    .map((name) => new SegmentFile(join(dir, name)));
}

function jobBatches(dir: string): (BatchOnDisk & { file: string })[] {
  return segmentsOf(dir).flatMap(({ path, batches }) =>
    batches
      .filter(({ lines }) => lines.some((line) => line.includes('"job-')))
      .map((batch) => ({ ...batch, file: path.slice(dir.length + 1) })),
  );
}

/** Copies the data directory and applies a change to the segment that contains the job. */
function damaged(job: number, damage: (segment: SegmentFile, place: BatchOnDisk) => Buffer | void, name = 'data'): string {
  const dir = join(orchd.folder(), name);
  cpSync(sound, dir, { recursive: true });
  const place = places[job]!;
  const segment = new SegmentFile(join(dir, place.file));
  segment.save(damage(segment, place) ?? segment.bytes);
  return dir;
}

const whole = () => damaged(0, () => undefined);
const torn = () => damaged(JOBS - 1, ({ bytes }, { offset }) => bytes.subarray(0, offset + 100));
const corrupt = (name?: string) =>
  damaged(
    HIT,
    ({ bytes }, { offset }) => {
      bytes[offset + 97]! ^= 0x10;
    },
    name,
  );

function contents(dir: string): Record<string, unknown> {
  return Object.fromEntries(
    readdirSync(dir).map((name) => [name, [readFileSync(join(dir, name), 'latin1'), statSync(join(dir, name)).mtimeMs]]),
  );
}

async function wal(...args: string[]): Promise<ServiceProcess & { code: number | null }> {
  const process = orchd.launchBare({ flags: ['wal', ...args] });
  return Object.assign(process, { code: (await process.exited).code });
}

/** Runs the command, and also expects the contents and timestamps of the directory to be unchanged. */
async function look(command: string, dir: string, ...more: string[]): Promise<ServiceProcess & { code: number | null }> {
  const before = contents(dir);
  const process = await wal(command, dir, ...more);
  expect(contents(dir)).toEqual(before);
  return process;
}

/** Runs the command from the message as a user would, with `newDir` in place of the final placeholder. */
async function runPrinted(text: string, newDir: string): Promise<number | null> {
  const printed = /orchd wal salvage .*$/m.exec(text)![0].replace(/NEW_\w+$/, `'${newDir}'`);
  const shell = `node=$0 main=$1; orchd() { "$node" "$main" "$@"; }; ${printed}`;
  return (await orchd.launchBare({ wrapper: ['sh', '-c', shell], flags: [] }).exited).code;
}

async function idsIn(dataDir: string): Promise<string[]> {
  const service = await orchd.start({ dataDir, flags: API });
  return (await listAll(service)).map(({ id }) => id);
}

const ids = Array.from({ length: JOBS }, (_, n) => `job-${n}`);

describe('orchd wal verify', () => {
  it('reports the WAL of a killed process as intact', async () => {
    const { code, stdout, stderr } = await look('verify', whole());
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    expect(stdout).toMatch(/: whole\. \d+ records in \d+ batches, \d+ segments\n$/);
  });

  it('reports the location of a torn tail, which does not count as damage', async () => {
    const { code, stdout } = await look('verify', torn());
    expect(code).toBe(0);
    expect(stdout).toContain(`torn tail. ${places[JOBS - 1]!.file}, offset ${places[JOBS - 1]!.offset}: `);
  });

  it('reports the location of damage as startup does, and prints a salvage command that a shell can run', async () => {
    const dir = corrupt("it's here");
    const { code, stdout } = await look('verify', dir);
    const place = `${places[HIT]!.file}, offset ${places[HIT]!.offset}: record ${places[HIT]!.first} is damaged`;
    expect(code).toBe(65);
    expect(stdout).toContain(`${dir}: damaged. ${place}`);
    const start = orchd.launch({ dataDir: dir, flags: API });
    await start.exited;
    expect(start.stderr).toContain(place);
    const to = join(orchd.folder(), 'saved');
    expect(await runPrinted(stdout, to)).toBe(0);
    expect(await idsIn(to)).toEqual(ids.toSpliced(HIT, 1));
  });

  it('rejects a record that only a newer orchd can read, as startup does', async () => {
    let end = 0;
    const dir = damaged(JOBS - 1, (segment) => {
      end = segment.end;
      segment.append(1, '["zz","job-0"]\n');
    });
    const { code, stdout } = await look('verify', dir);
    expect(code).toBe(65);
    expect(stdout).toContain(`${places[JOBS - 1]!.file}, offset ${end}: a record cannot be read`);
    const salvaged = await look('salvage', dir, '--to', join(orchd.folder(), 'saved'));
    expect(salvaged.code).toBe(65);
  });
});

describe('orchd wal dump', () => {
  interface Line {
    readonly file: string;
    readonly segment: number;
    readonly offset: number;
    readonly number: number;
    readonly record: readonly unknown[];
  }
  const linesOf = ({ stdout }: ServiceProcess) =>
    stdout
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line) as Line);

  /** The payload of a job follows its array. */
  const recordIn = (line: string) => {
    const [array, payload] = line.split('\t');
    const fields = JSON.parse(array!) as unknown[];
    return payload === undefined ? fields : fields.with(4, payload);
  };

  it('prints every record with its location', async () => {
    const dump = await look('dump', whole());
    expect({ code: dump.code, stderr: dump.stderr }).toEqual({ code: 0, stderr: '' });
    const expected = segmentsOf(sound).flatMap(({ path, batches }, index) =>
      batches.flatMap(({ kind, offset, first, lines }) =>
        kind !== 1
          ? []
          : lines.map((line, n) => ({
              file: path.slice(sound.length + 1),
              segment: index + 1,
              offset,
              number: first + n,
              record: recordIn(line),
            })),
      ),
    );
    expect(linesOf(dump)).toEqual(expected);
  });

  it('continues past damage, and reports it on stderr', async () => {
    const dump = await look('dump', corrupt());
    const { file, offset, end } = places[HIT]!;
    expect(dump.code).toBe(0);
    expect(dump.stderr).toBe(`orchd: ${file}, offset ${offset}: ${end - offset} bytes without an intact record\n`);
    const jobs = linesOf(dump).filter(({ record }) => record[0] === 'j');
    expect(jobs.map(({ record }) => record[1])).toEqual(ids.toSpliced(HIT, 1));
  });

  it('exits silently when its reader closes the pipe', async () => {
    const shell = '{ "$0" "$@"; echo "exit $?" >&2; } | head -n 1';
    const process = orchd.launchBare({ wrapper: ['sh', '-c', shell], flags: ['wal', 'dump', whole()] });
    await process.exited;
    expect(linesOf(process)).toHaveLength(1);
    expect(process.stderr).toBe('exit 0\n');
  });
});

describe('orchd wal salvage', () => {
  it('copies everything except the damage, when it is run as the failed startup printed it', async () => {
    const dir = corrupt("it's here");
    const { LOCK: _held, ...before } = contents(dir);
    const start = orchd.launch({ dataDir: dir, flags: API });
    await start.exited;
    const to = join(orchd.folder(), 'saved');
    expect(await runPrinted(start.stderr, to)).toBe(0);
    // A repeat must not overwrite the copy.
    expect(await runPrinted(start.stderr, to)).toBe(78);
    expect(contents(dir)).toMatchObject(before);
    expect(statSync(to).mode & 0o777).toBe(0o700);
    expect(await idsIn(to)).toEqual(ids.toSpliced(HIT, 1));
  });

  it('lists what was lost', async () => {
    const to = join(orchd.folder(), 'saved');
    const { code, stdout, stderr } = await look('salvage', corrupt(), '--to', to);
    const { file, offset, end, first } = places[HIT]!;
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    expect(stdout.split('\n').filter((line) => line.startsWith('lost:'))).toEqual([
      `lost: ${file}, offset ${offset}: ${end - offset} bytes, record ${first}`,
    ]);
    expect(stdout).toContain(`${to}: whole. `);
  });

  it('writes neither into a directory that contains a WAL nor into the one it reads', async () => {
    const dir = corrupt();
    const other = whole();
    const untouched = contents(other);
    for (const to of [other, dir, join(dir, 'saved'), join(dir, '../data/a/b')]) {
      const { code, stderr, stdout } = await look('salvage', dir, '--to', to);
      expect({ code, stdout }).toEqual({ code: 78, stdout: '' });
      expect(stderr).toMatch(/^orchd: to: .*\n$/);
    }
    expect(contents(other)).toEqual(untouched);
  });
});

describe('a directory that orchd wal cannot use', () => {
  const commands = ['verify', 'dump', 'salvage'];
  const target = (command: string) => (command === 'salvage' ? ['--to', join(orchd.folder(), 'saved')] : []);

  it.each(commands)('%s: exits with code 75 if an orchd is running on it, and that orchd keeps running', async (command) => {
    const dataDir = whole();
    const service = await orchd.start({ dataDir, flags: API });
    const { code, stdout, stderr } = await wal(command, dataDir, ...target(command));
    expect({ code, stdout }).toEqual({ code: 75, stdout: '' });
    expect(stderr).toBe(
      `orchd: ${dataDir} is in use by another orchd (pid ${service.pid}). Stop the application that uses it, and then run the command again.\n`,
    );
    await new JobClient(service).accepted({ id: 'later', type: 't' });
  });

  it.each(commands)('%s: exits with code 78 and creates nothing if it is missing, contains no WAL or is a file', async (command) => {
    const empty = orchd.folder();
    const file = join(whole(), places[0]!.file);
    for (const dir of [join(empty, 'none'), empty, file]) {
      const { code, stdout, stderr } = await wal(command, dir, ...target(command));
      expect({ code, stdout }).toEqual({ code: 78, stdout: '' });
      expect(stderr).toMatch(new RegExp(`^orchd: dir: ${dir} (does not exist|is not a directory|contains no log: .*)\n$`));
    }
    expect(readdirSync(empty)).toEqual([]);
  });
});

describeWith([ROOT], 'orchd wal as another user', () => {
  it('exits with code 74 without read permission on the directory', async () => {
    const process = orchd.launchBare({ flags: ['wal', 'verify', whole()], uid: NOBODY });
    expect(await process.exited).toEqual({ code: 74, signal: null });
    expect(process.stderr).toMatch(/^orchd: Cannot read .*\n$/);
  });

  it('needs no write permission', async () => {
    const dir = whole();
    for (const name of readdirSync(dir)) chmodSync(join(dir, name), 0o444);
    for (const folder of [dir, join(dir, '..')]) chmodSync(folder, 0o555);
    const process = orchd.launchBare({ flags: ['wal', 'verify', dir], uid: NOBODY });
    expect(await process.exited).toEqual({ code: 0, signal: null });
    expect(process.stdout).toContain(': whole.');
  });
});

describe('the arguments of orchd wal', () => {
  it.each([[['fix', 'data']], [['verify']], [['salvage', 'data']], [['salvage', 'data', 'copy']], [['dump', 'data', '--to', 'x']]])(
    '%j are rejected with exit code 78',
    async (args) => {
      const { code, stdout, stderr } = await wal(...args);
      expect({ code, stdout }).toEqual({ code: 78, stdout: '' });
      expect(stderr).toMatch(/^orchd: (wal\b[^:]*): [^\n]*see orchd \1 --help\)\n$/);
    },
  );

  it('--help prints to stdout and exits with code 0', async () => {
    const { code, stdout } = await wal('--help');
    expect(code).toBe(0);
    expect(stdout).toContain('orchd wal salvage DIR --to NEW_DIR');
  });
});

it('orchd wal loads none of the frameworks of the service', async () => {
  const dir = whole();
  const to = join(orchd.folder(), 'saved');
  for (const args of [['--help'], ['verify', dir], ['dump', dir], ['salvage', dir, '--to', to]]) {
    const process = orchd.launchBare({ nodeFlags: WITHOUT_FRAMEWORKS, flags: ['wal', ...args] });
    expect({ exit: await process.exited, stderr: process.stderr }).toEqual({ exit: { code: 0, signal: null }, stderr: '' });
  }
  expect(existsSync(to)).toBe(true);
  const service = orchd.launchBare({ nodeFlags: WITHOUT_FRAMEWORKS, flags: ['--storage', 'memory', '--port', '0'] });
  expect((await service.exited).code).toBe(1);
});

describe('orchd backup', () => {
  const backup = async (...args: string[]) => {
    const process = orchd.launchBare({ flags: ['backup', ...args] });
    return Object.assign(process, { code: (await process.exited).code });
  };

  it('copies the log of a service that is accepting jobs, with every job that was acknowledged before', async () => {
    const dataDir = orchd.folder();
    const service = await orchd.start({ dataDir, flags: API });
    const accepted: string[] = [];
    const enqueue = async () => accepted.push((await service.post<{ id: string }>('/jobs', { work_ms: 1 })).body.id);
    await enqueue();
    const before = [...accepted];
    const target = join(orchd.folder(), 'copy');
    let isDone = false;
    const finished = backup(dataDir, '--to', target).finally(() => (isDone = true));
    while (!isDone) await enqueue();
    expect(await finished).toMatchObject({ code: 0, stdout: expect.stringMatching(/: verified\. \d+ records in 1 segment, \d+ bytes\n$/) });
    const restored = await idsIn(target);
    expect(restored.length).toBeGreaterThanOrEqual(before.length);
    expect(restored).toEqual(accepted.slice(0, restored.length));
    expect(await backup(dataDir, '--to', target)).toMatchObject({ code: 78, stderr: expect.stringContaining('is not empty') });
  });
});

describe.each([
  ['orchd wal salvage', ['wal', 'salvage']],
  ['orchd backup', ['backup']],
])('%s that is killed', (_, command) => {
  /** Kills the process when it is about to open, link or rename a file with this name in the target. */
  const killAt = (path: string) =>
    dataUrl(`import fs from 'node:fs';
      for (const [owner, name] of [[fs, 'open'], [fs, 'openSync'], [fs.promises, 'open'], [fs.promises, 'link'], [fs.promises, 'rename']]) {
        const original = owner[name];
        owner[name] = (...args) => {
          if (args.some((arg) => typeof arg === 'string' && arg.startsWith(${JSON.stringify(path)}))) process.kill(process.pid, 'SIGKILL');
          return original(...args);
        };
      }`);

  it.each(['LOCK', 'wal-', 'RECORDS'])('before it writes %s leaves a directory that cannot be used as a log', async (name) => {
    const [dir, to] = [whole(), join(orchd.folder(), 'copy')];
    writeFileSync(join(dir, 'RECORDS'), '');
    const killed = orchd.launchBare({ nodeFlags: ['--import', killAt(join(to, name))], flags: [...command, dir, '--to', to] });
    expect((await killed.exited).signal).toBe('SIGKILL');

    await expect(orchd.start({ dataDir: to, flags: API })).rejects.toThrow('is an incomplete copy');
    for (const args of [
      ['verify', to],
      ['salvage', to, '--to', join(orchd.folder(), 'salvaged')],
    ])
      expect(await wal(...args)).toMatchObject({ code: 65, stdout: '', stderr: expect.stringContaining('on the original log') });
    const backup = orchd.launchBare({ flags: ['backup', to, '--to', join(orchd.folder(), 'second')] });
    expect((await backup.exited).code).not.toBe(0);
  });
});

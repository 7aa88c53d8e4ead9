import { BadArguments, CLIENT_EXIT, type ClientExit, type Command, type Given } from './command.js';
import { ServiceRefusal } from './service-client.js';
import { age, counted, firstLine, plain, table } from './text.js';

/** Of a page of the API, and of what a bulk command does between two looks. */
const PAGE = 1000;
const AT_A_TIME = 16;
const SHOWN = 50;
const ERROR_WIDTH = 60;
const PROGRESS_MS = 1000;
export const FINAL_STATES: readonly string[] = ['done', 'dead', 'cancelled'];
/** The words of the tables and of the dashboard. */
const STATE_OF_HEADING = new Map<string | undefined, string>(Object.entries({ scheduled: 'delayed', waiting: 'ready', running: 'active' }));

interface ErrorView {
  readonly code: string;
  readonly message: string;
  readonly at: number;
  readonly place?: string;
}

export interface JobView {
  readonly id: string;
  readonly queue: string;
  readonly type: string;
  readonly state: string;
  readonly attempts: number;
  readonly max_attempts: number;
  readonly created_at: number;
  readonly run_at: number;
  readonly started_at: number | null;
  readonly finished_at: number | null;
  readonly progress: { readonly percent: number; readonly note: string | null } | null;
  readonly error: ErrorView | null;
  readonly earlier_errors?: readonly ErrorView[];
  readonly meta?: Readonly<Record<string, string>>;
  readonly payload?: unknown;
  readonly result?: unknown;
  readonly log?: readonly string[];
}

interface Page {
  readonly jobs: readonly JobView[];
  readonly next_cursor: string | null;
}

const FILTER = {
  queue: { value: 'QUEUE', help: 'only jobs of this queue' },
  type: { value: 'TYPE', help: 'only jobs of this type' },
  text: { value: 'TEXT', help: 'only jobs with this in their error, type or id; … stands for anything' },
} as const;
const ALL = {
  all: { help: 'all jobs that match, instead of IDs' },
  ...FILTER,
  limit: { value: 'N', help: 'at most so many, the oldest' },
} as const;

/** Of one job: it is asked for by a POST or a DELETE, and refused in states that are no matter of it. */
interface Verb {
  readonly states: readonly string[];
  readonly past: string;
  act(given: Given, id: string): Promise<unknown>;
}

const RETRY: Verb = { states: ['dead'], past: 'Retried', act: ({ service }, id) => service.post(`${path(id)}/redrive`) };
const RUN: Verb = { states: ['delayed'], past: 'Started', act: ({ service }, id) => service.post(`${path(id)}/run`) };
const CANCEL: Verb = { states: ['delayed', 'ready', 'active'], past: 'Cancelled', act: ({ service }, id) => service.delete(path(id)) };
const DELETE: Verb = { states: ['dead'], past: 'Deleted', act: ({ service }, id) => service.post(`${path(id)}/forget`) };

export const JOB_COMMANDS: readonly Command[] = [
  {
    name: 'jobs list',
    operands: '[--state STATE] [--queue QUEUE] [--type TYPE] [--text TEXT] [--oldest] [--limit N]',
    help: 'Jobs, the highest id first; of a state that is final, the last to end.',
    flags: {
      state: { value: 'STATE', help: 'delayed, ready, active, done, dead or cancelled' },
      ...FILTER,
      oldest: { help: 'the oldest first' },
      limit: { value: 'N', help: `at most so many, default ${SHOWN}` },
    },
    run: list,
  },
  { name: 'jobs show', operands: 'ID', help: 'All that is known of a job.', run: show },
  {
    name: 'jobs retry',
    operands: 'ID... | --all [--queue QUEUE] [--type TYPE] [--text TEXT] [--limit N]',
    help: 'Runs dead jobs again, with all their attempts.',
    flags: { ...ALL, resume: { help: 'ends the pause of --queue first' } },
    run: (given) => many(given, RETRY),
  },
  {
    name: 'jobs run',
    operands: 'ID... | --all [--queue QUEUE] [--type TYPE] [--text TEXT]',
    help: 'Runs scheduled jobs, and those that wait for another attempt, now.',
    flags: ALL,
    run: (given) => many(given, RUN),
  },
  {
    name: 'jobs cancel',
    operands: 'ID... | --all [--queue QUEUE] [--type TYPE] [--text TEXT]',
    help: 'Cancels jobs that wait; a running handler is asked to stop.',
    flags: ALL,
    run: (given) => many(given, CANCEL),
  },
  {
    name: 'jobs delete',
    operands: 'ID... | --all [--queue QUEUE] [--type TYPE] [--text TEXT]',
    help: 'Forgets jobs that are done, dead or cancelled; with --all the dead ones.',
    flags: ALL,
    run: (given) => many(given, DELETE),
  },
];

async function list(given: Given): Promise<ClientExit> {
  const limit = limitOf(given) ?? SHOWN;
  const jobs: JobView[] = [];
  const word = given.text('state')?.toLowerCase();
  const state = STATE_OF_HEADING.get(word) ?? word;
  const order = given.has('oldest') ? 'oldest' : FINAL_STATES.includes(state ?? '') ? 'ended' : 'newest';
  for await (const page of pages(given, state, limit, order)) jobs.push(...page);
  const now = Date.now();
  given.output.answer(jobs, () => {
    if (jobs.length === 0) return 'No job matches.\n';
    const rows = jobs.map((job) => [
      plain(job.id),
      job.state,
      plain(job.queue),
      plain(job.type),
      `${job.attempts}/${job.max_attempts}`,
      age(now - job.created_at),
      job.error === null ? '' : firstLine(job.error.message, ERROR_WIDTH),
    ]);
    return table(['ID', 'STATE', 'QUEUE', 'TYPE', 'ATTEMPTS', 'AGE', 'LAST ERROR'], rows);
  });
  return CLIENT_EXIT.done;
}

function limitOf(given: Given): number | undefined {
  const text = given.text('limit');
  if (text === undefined) return undefined;
  if (!/^[1-9]\d{0,8}$/.test(text)) throw new BadArguments('--limit must be a whole number from 1 on');
  return Number(text);
}

async function show(given: Given): Promise<ClientExit> {
  const [id, ...more] = given.operands;
  if (!id || more.length > 0) throw new BadArguments('name one job by its ID');
  const job = await given.service.get<JobView>(path(id));
  given.output.answer(job, () => described(job));
  return CLIENT_EXIT.done;
}

/** As `jobs show` prints it. */
export function described(job: JobView): string {
  const fromNow = (ms: number): string => (ms > 0 ? `in ${age(ms)}` : `${age(-ms)} ago`);
  const at = (instant: number | null): string =>
    instant === null ? '-' : `${new Date(instant).toISOString()}, ${fromNow(instant - Date.now())}`;
  const failure = (error: ErrorView): string =>
    plain(`${error.code}: ${error.message}, ${at(error.at)}${error.place ? `, ${error.place}` : ''}`);
  const json = (value: unknown): string => plain(JSON.stringify(value));
  const facts: readonly (readonly [string, string | null])[] = [
    ['id', plain(job.id)],
    ['state', job.state],
    ['queue', plain(job.queue)],
    ['type', plain(job.type)],
    ['attempts', `${job.attempts} of ${job.max_attempts} failed`],
    ['created', at(job.created_at)],
    ['due', at(job.run_at)],
    ['started', at(job.started_at)],
    ['finished', at(job.finished_at)],
    ['progress', job.progress && `${job.progress.percent} % ${plain(job.progress.note ?? '')}`],
    ['error', job.error && failure(job.error)],
    ...(job.earlier_errors ?? []).toReversed().map((error) => ['before', failure(error)] as const),
    ...Object.entries(job.meta ?? {}).map(([name, value]) => ['meta', plain(`${name}=${value}`)] as const),
    ['payload', json(job.payload)],
    ['result', job.result == null ? null : json(job.result)],
  ];
  const lines = facts.filter(([, value]) => value !== null).map(([name, value]) => `${name.padEnd(10)}${value}\n`);
  return lines.concat((job.log ?? []).map((line) => `${'log'.padEnd(10)}${plain(line)}\n`)).join('');
}

async function many(given: Given, verb: Verb): Promise<ClientExit> {
  const ids = given.operands;
  if (given.has('all') === ids.length > 0) throw new BadArguments('name jobs by their IDs, or --all');
  let left = limitOf(given) ?? Infinity;
  const filter = Object.keys({ ...FILTER, limit: 0 }).find((flag) => given.has(flag));
  if (ids.length > 0 && filter !== undefined) throw new BadArguments(`--${filter} is for --all`);
  if (given.has('resume')) {
    const queue = given.text('queue');
    if (!queue) throw new BadArguments('--resume needs --all and --queue');
    await given.service.post(`/queues/${encodeURIComponent(queue)}/resume`);
  }
  const tally = new Tally(given, verb.past);
  const act = (some: readonly string[]) => tally.each(some, (id) => verb.act(given, id));
  try {
    if (ids.length > 0) await act(ids);
    for (const state of ids.length > 0 ? [] : verb.states) {
      for await (const page of pages(given, state, left)) {
        left -= page.length;
        await act(page.map(({ id }) => id));
      }
    }
  } catch (error) {
    if (tally.hasChanged) tally.finish(); // what was done until then stands
    throw error;
  }
  return tally.finish();
}

/** What became of the jobs of one command; once a second how far it is. */
class Tally {
  readonly #changed: string[] = [];
  readonly #refused: { readonly id: string; readonly code: string; readonly message: string }[] = [];
  #toldAt = performance.now();

  constructor(
    private readonly given: Given,
    private readonly past: string,
  ) {}

  get hasChanged(): boolean {
    return this.#changed.length > 0;
  }

  async each(ids: readonly string[], act: (id: string) => Promise<unknown>): Promise<void> {
    const left = [...ids].reverse();
    const work = async (): Promise<void> => {
      for (let id = left.pop(); id !== undefined; id = left.pop()) {
        await act(id).then(
          () => this.#changed.push(id),
          (error: unknown) => this.#refuse(id, error),
        );
        this.#tellProgress();
      }
    };
    await Promise.all(Array.from({ length: Math.min(AT_A_TIME, ids.length) }, work));
  }

  finish(): ClientExit {
    const { output } = this.given;
    const [changed, refused] = [this.#changed, this.#refused];
    output.answer({ changed, refused }, () => `${this.past} ${counted(changed.length, 'job')}.\n`);
    if (!output.isJson) for (const { id, message } of refused) output.tell(`${plain(id)}: ${plain(message)}`);
    return refused.length === 0 ? CLIENT_EXIT.done : CLIENT_EXIT.refused;
  }

  #refuse(id: string, error: unknown): void {
    // 401 and 503 are no matter of one job.
    if (!(error instanceof ServiceRefusal) || error.status === 401 || error.status >= 500) throw error;
    this.#refused.push({ id, code: error.code, message: error.message });
  }

  #tellProgress(): void {
    const now = performance.now();
    if (now - this.#toldAt < PROGRESS_MS) return;
    this.#toldAt = now;
    this.given.output.tell(`${this.past} ${counted(this.#changed.length, 'job')} so far`);
  }
}

/** The oldest first: jobs that fail again meanwhile stay behind the cursor. */
async function* pages(
  { service, text }: Given,
  state: string | undefined,
  limit: number,
  order: 'oldest' | 'newest' | 'ended' = 'oldest',
): AsyncGenerator<readonly JobView[]> {
  let cursor: string | undefined;
  for (let left = limit; left > 0;) {
    const query = { state, queue: text('queue'), type: text('type'), text: text('text'), order, cursor, limit: Math.min(left, PAGE) };
    const page = await service.get<Page>('/jobs', { ...query, patience_ms: 1000 });
    yield page.jobs;
    left -= page.jobs.length;
    if (page.next_cursor === null) return;
    cursor = page.next_cursor;
  }
}

export function path(id: string): string {
  return `/jobs/${encodeURIComponent(id)}`;
}

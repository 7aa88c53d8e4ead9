import type { JobDto, JobPageDto, ListedJobDto, SavedPageDto } from '@orchd/api';
import { bareText } from '@orchd/storage/settings';
import { Option, type Command } from 'commander';
import { CommandError } from '../cli/command-error.js';
import { EXIT } from '../life-cycle/exit-codes.js';
import { clientCommand, type ClientContext } from './client-command.js';
import { runJobAction, type ActionFlags, type JobAction } from './job-actions.js';
import { FILTER_FLAGS, listJobs, type JobFilter } from './job-selection.js';
import { describeJob, FINAL_STATES, jobTable } from './job-text.js';
import { pathOf, ServiceRejection, type ServiceClient } from './service-client.js';
import { addFlags, positiveNumber, requestFields, word, type RequestFlags } from './values.js';

const DEFAULT_LIMIT = 50;
const MAX_STEPS_SHOWN = 100;
const STATES = ['delayed', 'ready', 'active', ...FINAL_STATES];
/** The tables and the dashboard use these words for the states. */
const STATE_ALIASES = new Map(Object.entries({ scheduled: 'delayed', waiting: 'ready', running: 'active' }));

const LIST_FLAGS: RequestFlags<JobFilter & { waits_for: string }> = {
  ...FILTER_FLAGS,
  waits_for: ['--waits-for <reason>', 'only delayed jobs that wait for their time, group or children', word],
  limit: ['--limit <n>', `at most this many jobs (default: ${DEFAULT_LIMIT})`, positiveNumber],
};

// The actions use the original route names, which every version of the service understands.
const RETRY: JobAction = { verb: 'Retry', pastTense: 'Retried', states: ['dead'], apply: (service, job) => service.post(`${job}/redrive`) };
const RUN: JobAction = {
  verb: 'Run',
  pastTense: 'Started',
  states: ['delayed'],
  skips: ({ waits_for: waitsFor }, { stopWaiting }) => waitsFor === 'group' || (waitsFor === 'children' && !stopWaiting),
  apply: (service, job, { stopWaiting }) => service.post(`${job}/run`, stopWaiting ? {} : { keep_waiting: 'true' }),
};
const DELETE: JobAction = {
  verb: 'Delete',
  pastTense: 'Deleted',
  states: ['dead'],
  apply: (service, job) => service.post(`${job}/forget`),
};
const CANCEL: JobAction = {
  verb: 'Cancel',
  pastTense: 'Cancelled',
  states: ['delayed', 'ready', 'active'],
  // An older service would ignore `children` on the original route.
  apply: (service, job, { children }) => (children ? service.post(`${job}/cancel`, { children: 'true' }) : service.delete(job)),
};

export function addJobCommands(program: Command): void {
  const jobs = program.command('jobs').description('list, show, find, retry, run, cancel or delete jobs');

  const listCommand = jobs
    .command('list')
    .description('list jobs by descending ID, or by finish time for a final state')
    .addOption(new Option('--state <state>', 'only jobs in this state').choices(STATES).argParser(parseState));
  clientCommand(addFlags(listCommand, LIST_FLAGS).option('--oldest', 'list by ascending ID'), list);
  clientCommand(jobs.command('show <id>').description('show all details of a job'), show);
  clientCommand(jobs.command('find <type> <key>').description('show the job that holds a unique or debounce key'), find);

  addAction(jobs, RETRY, 'run dead jobs again, with a fresh set of attempts').option('--resume', 'resume the queue of --queue first');
  addAction(jobs, RUN, 'run scheduled jobs, and jobs that are waiting for a retry, now').option(
    '--stop-waiting',
    'also run parents whose children have not finished',
  );
  addAction(jobs, CANCEL, 'cancel waiting jobs, and ask running handlers to stop').option(
    '--children',
    'also cancel their open children, at any depth',
  );
  addAction(jobs, DELETE, 'delete done, dead or cancelled jobs; --all selects only dead jobs');
}

function addAction(jobs: Command, action: JobAction, description: string): Command {
  const command = jobs
    .command(`${action.verb.toLowerCase()} [id...]`)
    .description(description)
    .option('--all', 'select all matching jobs that exist when the command starts')
    .option('-y, --yes', 'do not ask for confirmation before --all');
  const run = (context: ClientContext<ActionFlags>, ids: string[]): Promise<void> => runJobAction(action, context, ids);
  return clientCommand(addFlags(command, FILTER_FLAGS), run);
}

/** The service validates the state. The option's choices are only for help and completion. */
function parseState(value: string): string {
  const state = bareText(value).toLowerCase();
  return STATE_ALIASES.get(state) ?? state;
}

async function list({ flags, service, answer }: ClientContext<{ state?: string; oldest?: true }>): Promise<void> {
  const { limit = DEFAULT_LIMIT, ...filter } = requestFields(LIST_FLAGS, flags);
  const { state, oldest } = flags;
  const order = oldest ? 'oldest' : FINAL_STATES.includes(state ?? '') ? 'ended' : 'newest';
  const jobs: ListedJobDto[] = [];
  for await (const job of listJobs(service, { ...filter, state, order }, limit)) jobs.push(job);
  answer(jobs, () => (jobs.length === 0 ? 'No jobs match.\n' : jobTable(jobs)));
}

async function show({ service, answer, isJson }: ClientContext, id: string): Promise<void> {
  const job = await service.get<JobDto>(pathOf('jobs', id));
  const steps = isJson ? undefined : await stepsOf(service, id);
  answer(job, () => describeJob(job, steps));
}

/** An older service has no such route, and a storage without steps rejects the request. */
async function stepsOf(service: ServiceClient, id: string): Promise<SavedPageDto | undefined> {
  try {
    return await service.get<SavedPageDto>(`${pathOf('jobs', id)}/saved`, { of: 'steps', limit: MAX_STEPS_SHOWN });
  } catch (error) {
    if (error instanceof ServiceRejection && (error.status === 404 || error.status === 400)) return undefined;
    throw error;
  }
}

async function find(context: ClientContext, type: string, key: string): Promise<void> {
  const { jobs } = await context.service.get<JobPageDto>('/jobs', { type, unique_key: key });
  if (jobs[0] === undefined) throw new CommandError(EXIT.incomplete, 'no job of this type holds the key');
  await show(context, jobs[0].id);
}

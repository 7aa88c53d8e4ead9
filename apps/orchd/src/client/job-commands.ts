import type { JobDto, ListedJobDto } from '@orchd/api';
import { bareText } from '@orchd/storage/settings';
import { Option, type Command } from 'commander';
import { clientCommand, type ClientContext } from './client-command.js';
import { runJobAction, type ActionFlags, type JobAction } from './job-actions.js';
import { FILTER_FLAGS, listJobs, type JobFilter } from './job-selection.js';
import { describeJob, FINAL_STATES, jobTable } from './job-text.js';
import { pathOf } from './service-client.js';
import { addFlags, positiveNumber, requestFields, type RequestFlags } from './values.js';

const DEFAULT_LIMIT = 50;
const STATES = ['delayed', 'ready', 'active', ...FINAL_STATES];
/** The tables and the dashboard use these words for the states. */
const STATE_ALIASES = new Map(Object.entries({ scheduled: 'delayed', waiting: 'ready', running: 'active' }));

const LIST_FLAGS: RequestFlags<JobFilter> = {
  ...FILTER_FLAGS,
  limit: ['--limit <n>', `at most this many jobs (default: ${DEFAULT_LIMIT})`, positiveNumber],
};

// The actions use the original route names, which every version of the service understands.
const RETRY: JobAction = { verb: 'Retry', pastTense: 'Retried', states: ['dead'], apply: (service, job) => service.post(`${job}/redrive`) };
const RUN: JobAction = { verb: 'Run', pastTense: 'Started', states: ['delayed'], apply: (service, job) => service.post(`${job}/run`) };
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
  apply: (service, job) => service.delete(job),
};

export function addJobCommands(program: Command): void {
  const jobs = program.command('jobs').description('list, show, retry, run, cancel or delete jobs');

  const listCommand = jobs
    .command('list')
    .description('list jobs by descending ID, or by finish time for a final state')
    .addOption(new Option('--state <state>', 'only jobs in this state').choices(STATES).argParser(parseState));
  clientCommand(addFlags(listCommand, LIST_FLAGS).option('--oldest', 'list by ascending ID'), list);
  clientCommand(jobs.command('show <id>').description('show all details of a job'), show);

  addAction(jobs, RETRY, 'run dead jobs again, with a fresh set of attempts').option('--resume', 'resume the queue of --queue first');
  addAction(jobs, RUN, 'run scheduled jobs, and jobs that are waiting for a retry, now');
  addAction(jobs, CANCEL, 'cancel waiting jobs, and ask running handlers to stop');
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

async function show({ service, answer }: ClientContext, id: string): Promise<void> {
  const job = await service.get<JobDto>(pathOf('jobs', id));
  answer(job, () => describeJob(job));
}

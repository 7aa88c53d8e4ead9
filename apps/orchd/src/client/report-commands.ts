import type { ActivityDto, AllQueuesDto, AuditDto, ErrorsDto, JobPageDto, ProcessDto, ProcessListDto } from '@orchd/api';
import type { GroupListDto, QueueSettingsListDto, SchedulesDto, StatsDto } from '@orchd/api';
import {
  allClear,
  crashes,
  endingsLine,
  silentProblems,
  findProblems,
  mostParked,
  unlistedDeaths,
  type Facts,
  type Problem,
} from '@orchd/api/problems';
import type { Command } from 'commander';
import { setTimeout } from 'node:timers/promises';
import { CommandError } from '../cli/command-error.js';
import { print, report } from '../cli/output.js';
import { age, counted, firstLine, plain, table } from '../cli/text.js';
import { clientCommand, type ClientContext } from './client-command.js';
import { fleetSummary, rateTable, typeTable } from './fleet-text.js';
import { backlogOf, queueTable } from './queue-commands.js';

const ERROR_WIDTH = 100;

export function addReportCommands(program: Command): void {
  clientCommand(program.command('errors').description('group retrying and dead jobs by error, most frequent first'), showErrors);
  clientCommand(
    program.command('top').description('watch problems, jobs, queues and processes; prints once if the output is not a terminal'),
    top,
  );
  const audit = clientCommand(program.command('audit').description('show who changed what, newest first'), showAudit);
  audit.option('--limit <n>', 'number of changes to show, up to 1000 (default: 100)');
}

async function showErrors({ service, answer, isJson }: ClientContext): Promise<void> {
  const summary = await service.get<ErrorsDto>('/errors');
  const facts = { now: Date.now(), errors: summary };
  const problems = [crashes(facts) ?? [], silentProblems(facts)].flat();
  answer(
    summary,
    () =>
      diagnosis(problems, facts) + retryTable(summary) + (summary.errors.length === 0 ? 'There are no dead jobs.\n' : errorTable(summary)),
  );
  if (summary.retrying_partial && !isJson) report('only a sample of the waiting jobs was examined, so more may be retrying');
  if (summary.has_more && !isJson) report(`this covers only the ${counted(summary.looked_at, 'job')} that died most recently`);
}

function retryTable({ retrying = [], errors }: ErrorsDto): string {
  const rows = retrying.map(({ jobs, first_at: first, last_at: last, queue, type, step = '', error }) => {
    return [
      jobs,
      age(Date.now() - first),
      age(Date.now() - last),
      plain(queue),
      plain(type),
      firstLine(step, ERROR_WIDTH),
      firstLine(error, ERROR_WIDTH),
    ];
  });
  if (rows.length === 0) return '';
  return `Awaiting a retry:\n${table(['JOBS', 'FIRST', 'LAST', 'QUEUE', 'TYPE', 'STEP', 'ERROR'], rows)}\n${errors.length > 0 ? 'Dead:\n' : ''}`;
}

function errorTable({ errors }: ErrorsDto): string {
  const rows = errors.map(({ jobs, last_hour: lastHour, earliest_at: first, last_at: last, queue, type, error, verdict }) => {
    const ages = [first, last].map((at) => (at === undefined ? '' : age(Date.now() - at)));
    return [
      jobs,
      lastHour,
      ...ages,
      plain(queue),
      plain(type),
      firstLine(error, ERROR_WIDTH) + (verdict === 'expected' ? ' (expected)' : ''),
    ];
  });
  return table(['JOBS', 'LAST HOUR', 'FIRST', 'LAST', 'QUEUE', 'TYPE', 'ERROR'], rows);
}

const REFRESH_MS = 1000;
const CLEAR_SCREEN = '\u001b[H\u001b[J';

async function top({ service, answer, isJson }: ClientContext): Promise<void> {
  const isLive = process.stdout.isTTY && !isJson;
  // A script that reads the JSON may be waiting for the counts to reach zero.
  const counts = isJson ? service : service.withCachedCounts();
  let hasConnected = false;
  for (;;) {
    try {
      const [stats, all, activity, { processes }, errors, settings, overdue, active] = await Promise.all([
        counts.get<StatsDto>('/stats'),
        counts.get<AllQueuesDto>('/queues', { states: 'all' }),
        service.get<ActivityDto>('/activity'),
        service.get<ProcessListDto>('/processes'),
        // Not every storage has schedules, and lists can fail on a slow disk.
        counts.get<ErrorsDto>('/errors').catch(() => null),
        service.get<QueueSettingsListDto>('/queue-settings').catch(() => null),
        service.get<SchedulesDto>('/schedules', { overdue: 'true' }).catch(() => null),
        service.get<JobPageDto>('/jobs', { state: 'active', limit: '1000' }).catch(() => null),
      ]);
      const groups = new Map<string, GroupListDto | string>();
      for (const { queue } of mostParked(all.queues))
        groups.set(queue, await service.get<GroupListDto>(`/queues/${encodeURIComponent(queue)}/groups`).catch(String));
      const lists = { settings: settings?.queues ?? null, overdue: overdue?.schedules ?? [], active: active?.jobs ?? [] };
      const facts: Facts = { now: Date.now(), stats, queues: all.queues, errors, processes, activity, groups, ...lists };
      const problems = findProblems(facts).map(({ title, error, text }) => ({ title, error, text }));
      const unlisted = unlistedDeaths(facts);
      const others = unlisted > 0 ? [{ title: `${unlisted} more died of other errors`, text: 'Run orchd errors to list them.' }] : [];
      const headlines = diagnosis(problems.length > 0 ? [...problems, ...others] : [allClear(facts)], facts);
      answer(
        { stats, queues: all.queues, activity, processes, problems, endings: errors?.endings },
        () => `${isLive ? CLEAR_SCREEN : ''}${headlines}${screen(stats, all, activity, processes)}`,
      );
      if (!isLive) return;
      hasConnected = true;
    } catch (error) {
      // Once it has connected, top keeps running across restarts of the service.
      if (!hasConnected || !(error instanceof CommandError)) throw error;
      print(`${CLEAR_SCREEN}${plain(error.message)}\n`);
    }
    await setTimeout(REFRESH_MS);
  }
}

type Headline = Pick<Problem, 'title' | 'error' | 'text'>;

/** Returns the first paragraph of a report, or an empty string if there is nothing to report. */
function diagnosis(headlines: readonly Headline[], facts: Pick<Facts, 'errors'>): string {
  const lines = [...headlines.map(headline), endingsLine(facts)].filter(Boolean);
  return lines.length === 0 ? '' : `${lines.join('\n')}\n\n`;
}

function headline({ title, error, text }: Headline): string {
  const [first, last] = [title, text].map((line) => plain(line.replaceAll('\u00a0', ' ')));
  return [first, error && firstLine(error, ERROR_WIDTH), last].filter(Boolean).join('\n  ');
}

function screen(stats: StatsDto, all: AllQueuesDto, activity: ActivityDto, processes: readonly ProcessDto[]): string {
  const { active, done, dead } = stats;
  const { waiting, delayed } = backlogOf(stats);
  const totals = table(['WAITING', 'DELAYED', 'RUNNING', 'DONE', 'DEAD'], [[waiting, delayed, active, done, dead]]);
  const parts = [totals, fleetSummary(processes), all.queues.length === 0 ? '' : queueTable(all), rateTable(activity), typeTable(activity)];
  return parts.filter((part) => part !== '').join('\n');
}

async function showAudit({ service, flags, answer }: ClientContext<{ limit?: string }>): Promise<void> {
  const { entries } = await service.get<AuditDto>('/audit', { limit: flags.limit });
  const rows = entries.map(({ at, who, via, call, input, job, count, error }) => {
    const meta = Object.entries(job?.meta ?? {}).map(([name, value]) => `${name}:${value}`);
    const details = [job?.type, ...meta, Object.keys(input).length > 0 && JSON.stringify(input)].filter(Boolean).join(' ');
    const caller = via === undefined ? who : `${who} via ${via}`;
    return [new Date(at).toISOString().replace(/[.]\d+/, ''), plain(caller), plain(call), count ?? plain(error ?? ''), plain(details)];
  });
  answer(entries, () =>
    entries.length === 0 ? 'No changes have been recorded.\n' : table(['TIME', 'WHO', 'CALL', 'COUNT', 'DETAILS'], rows),
  );
}

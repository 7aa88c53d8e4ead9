import type { ActivityDto, AllQueuesDto, StatsDto } from '@orchd/api';
import type { Command } from 'commander';
import { setTimeout } from 'node:timers/promises';
import { CommandError } from '../cli/command-error.js';
import { print } from '../cli/output.js';
import { count, plain, table } from '../cli/text.js';
import { clientCommand, type ClientContext } from './client-command.js';
import { backlogOf, queueTable } from './queue-commands.js';

const REFRESH_MS = 1000;
const MINUTE_MS = 60_000;
const CLEAR_SCREEN = '\u001b[H\u001b[J';

export function addTopCommand(program: Command): void {
  clientCommand(program.command('top').description('watch jobs and queues; prints once if the output is not a terminal'), top);
}

async function top({ service, answer, isJson }: ClientContext): Promise<void> {
  const isLive = process.stdout.isTTY && !isJson;
  let previous: ActivityDto | null = null;
  for (;;) {
    try {
      const [stats, all, activity] = await Promise.all([
        service.get<StatsDto>('/stats'),
        service.get<AllQueuesDto>('/queues', { states: 'all' }),
        service.get<ActivityDto>('/activity'),
      ]);
      const rates = stats.workers.configured === 0 ? '' : ratesSince(previous, activity);
      answer({ stats, queues: all.queues }, () => (isLive ? CLEAR_SCREEN : '') + screen(stats, rates, all));
      if (!isLive) return;
      previous = activity;
    } catch (error) {
      // Once it has connected, top keeps running across restarts of the service.
      if (previous === null || !(error instanceof CommandError)) throw error;
      print(`${CLEAR_SCREEN}${plain(error.message)}\n`);
    }
    await setTimeout(REFRESH_MS);
  }
}

/** Rates come from the workers' counters, because the number of stored jobs stops growing once old jobs are pruned. */
export function ratesSince(previous: ActivityDto | null, current: ActivityDto): string {
  if (previous?.process !== current.process) return '';
  const minutesPassed = (current.from - previous.from) / MINUTE_MS;
  const increase = (series: 'done' | 'died'): string =>
    count(current[series].reduce((sum, jobs, i) => sum + jobs - (previous[series][i + minutesPassed] ?? 0), 0));
  return `${increase('done')} done and ${increase('died')} dead in the last second, in this process.\n`;
}

function screen(stats: StatsDto, rates: string, all: AllQueuesDto): string {
  const { active, done, dead, workers } = stats;
  const { waiting, scheduled } = backlogOf(stats);
  const totals = table(['WAITING', 'SCHEDULED', 'RUNNING', 'DONE', 'DEAD'], [[waiting, scheduled, active, done, dead]]);
  const busy = `${count(workers.busy)} of ${count(workers.configured)} workers in this process are busy.\n`;
  return `${totals}\n${rates}${busy}${all.queues.length === 0 ? '' : `\n${queueTable(all)}`}`;
}

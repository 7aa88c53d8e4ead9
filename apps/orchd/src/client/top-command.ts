import type { ActivityDto, AllQueuesDto } from '@orchd/api';
import { setTimeout } from 'node:timers/promises';
import { CLIENT_EXIT, type ClientExit, type Command, type Given } from './command.js';
import { queueTable } from './queue-commands.js';
import { NoService, ServiceRefusal } from './service-client.js';
import { count, table } from './text.js';

const EVERY_MS = 1000;
const MINUTE_MS = 60_000;
const CLEAR = '\u001b[H\u001b[J';
const STATES = { ready: 'WAITING', delayed: 'SCHEDULED', active: 'RUNNING', done: 'DONE', dead: 'DEAD' } as const;

type Stats = Readonly<Record<keyof typeof STATES, number>> & { readonly workers?: { readonly configured: number; readonly busy: number } };

export const TOP: Command = {
  name: 'top',
  operands: '',
  help: 'Jobs and queues, once a second, until Ctrl-C. Where the output is no terminal: once.',
  run: top,
};

async function top({ service, output }: Given): Promise<ClientExit> {
  const isLive = process.stdout.isTTY && !output.isJson;
  let before: ActivityDto | null = null;
  for (; ; await setTimeout(EVERY_MS)) {
    try {
      const [stats, all, activity] = await Promise.all([
        service.get<Stats>('/stats'),
        service.get<AllQueuesDto>('/queues', { states: 'all' }),
        service.get<ActivityDto>('/activity'),
      ]);
      const rates = stats.workers?.configured === 0 ? '' : ratesSince(before, activity);
      output.answer({ stats, queues: all.queues }, () => (isLive ? CLEAR : '') + picture(stats, rates, all));
      if (!isLive) return CLIENT_EXIT.done;
      before = activity;
    } catch (error) {
      // It goes on over a restart of the service.
      if (before === null || !(error instanceof NoService || error instanceof ServiceRefusal)) throw error;
      output.answer(null, () => `${CLEAR}${error.message}\n`);
    }
  }
}

/** From what the workers tell: the number of stored jobs stands still once old ones are pruned. */
export function ratesSince(before: ActivityDto | null, now: ActivityDto): string {
  if (before?.process !== now.process) return '';
  const passed = (now.from - before.from) / MINUTE_MS;
  const rise = (series: 'done' | 'died'): string =>
    count(now[series].reduce((sum, jobs, i) => sum + jobs - (before[series][i + passed] ?? 0), 0));
  return `${rise('done')} done and ${rise('died')} dead in the last second, in this process.\n`;
}

function picture(stats: Stats, rates: string, all: AllQueuesDto): string {
  const names = Object.keys(STATES) as (keyof typeof STATES)[];
  const numbers = table(
    names.map((name) => STATES[name]),
    [names.map((name) => stats[name])],
  );
  const workers =
    stats.workers === undefined
      ? ''
      : `${count(stats.workers.busy)} of ${count(stats.workers.configured)} workers of this process are busy.\n`;
  return `${numbers}\n${rates}${workers}${all.queues.length === 0 ? '' : `\n${queueTable(all)}`}`;
}

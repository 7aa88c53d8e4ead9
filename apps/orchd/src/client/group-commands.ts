import type { GroupListDto, GroupStatusDto, PausableGroupDto } from '@orchd/api';
import type { Command } from 'commander';
import { report } from '../cli/output.js';
import { age, counted, firstLine, table } from '../cli/text.js';
import { clientCommand, type ClientContext } from './client-command.js';
import { pathOf, unless } from './service-client.js';
import { duration, freeText, positiveNumber } from './values.js';

const KEY_WIDTH = 255;
const DEFAULT_LIMIT = 20;
const NO_JOBS_UNDER_KEY = 'No jobs wait under this exact key. Keys are case-sensitive.\n';
const HOLDS = { rate: 'its rate', rate_limited: 'rate limited', paused: 'paused' } as const;

export function addGroupCommands(program: Command): void {
  const groups = program.command('groups').description('list, pause and resume the groups of a queue');
  clientCommand(
    groups
      .command('list <queue>')
      .description('show the paused groups and those with the most waiting jobs, and why they wait')
      .option('--limit <n>', `how many groups to show, up to 100 (default: ${DEFAULT_LIMIT})`)
      .option('--group <key>', 'show only this group'),
    list,
  );
  clientCommand(
    groups
      .command('pause <queue> <key>')
      .description('stop starting jobs of this group in all processes')
      .option('--for <duration>', 'resume it after this long, such as 30s or 2h'),
    setPaused('pause'),
  );
  clientCommand(groups.command('resume <queue> <key>').description('resume a paused or rate limited group'), setPaused('resume'));
}

async function list({ flags, service, answer, isJson }: ClientContext<{ limit?: string; group?: string }>, queue: string): Promise<void> {
  const limit = flags.limit === undefined ? DEFAULT_LIMIT : positiveNumber(flags.limit, '--limit');
  const key = flags.group === undefined ? undefined : freeText(flags.group, '--group');
  const path = `${pathOf('queues', queue)}/groups`;
  // The table must not hide a paused group, but scripts rely on the order by size. In a rolling deploy, 1.1.0 rejects the parameter.
  const pausedFirst = isJson ? undefined : await unless([400], service.get<GroupListDto>(path, { limit, key, paused_first: 'true' }));
  const found = pausedFirst ?? (await service.get<GroupListDto>(path, { limit, key }));
  answer(found, () => (key !== undefined && found.groups.length === 0 ? NO_JOBS_UNDER_KEY : groupTable(found)));
  if (key === undefined && found.groups.length === limit)
    report(`the list is cut after ${counted(limit, 'group')}; --limit shows up to 100, and --group finds any`);
}

function groupTable({ groups, partial }: GroupListDto): string {
  const note = partial ? 'Only part of the queue was examined. A larger group may be missing, and the counts are lower bounds.\n' : '';
  if (groups.length === 0) return note || 'No group has waiting jobs or is paused.\n';
  const rows = groups.map((group) => {
    const { key, waiting, slots, oldest_at: oldest } = group;
    return [firstLine(key, KEY_WIDTH), waiting, oldest === null ? '-' : age(Date.now() - oldest), slots, reasonOf(group)];
  });
  return table(['GROUP', 'WAITING', 'OLDEST', 'SLOTS', 'REASON'], rows) + note;
}

function reasonOf({ hold, slots }: GroupStatusDto): string {
  if (hold === null) return slots > 0 ? 'its limit' : 'no free worker';
  return hold.until === null ? HOLDS[hold.reason] : `${HOLDS[hold.reason]}, ${age(hold.until - Date.now())} left`;
}

function setPaused(verb: 'pause' | 'resume'): (context: ClientContext<{ for?: string }>, queue: string, key: string) => Promise<void> {
  return async ({ flags, service, answer }, queue, key) => {
    const query = { key: freeText(key, 'the key'), for_ms: flags.for === undefined ? undefined : duration(flags.for, '--for') };
    const result = await service.post<PausableGroupDto>(`${pathOf('queues', queue)}/groups/${verb}`, query);
    answer(result, () => `The group ${firstLine(result.key, KEY_WIDTH)} in ${result.queue} is ${result.paused ? 'paused' : 'running'}.\n`);
  };
}

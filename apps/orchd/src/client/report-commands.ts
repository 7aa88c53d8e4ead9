import type { ErrorsDto } from '@orchd/api';
import type { Command } from 'commander';
import { report } from '../cli/output.js';
import { age, counted, firstLine, plain, table } from '../cli/text.js';
import { clientCommand, type ClientContext } from './client-command.js';

const ERROR_WIDTH = 100;

export function addReportCommands(program: Command): void {
  clientCommand(program.command('errors').description('group dead jobs by error, most frequent in the last hour first'), showErrors);
}

async function showErrors({ service, answer, isJson }: ClientContext): Promise<void> {
  const summary = await service.get<ErrorsDto>('/errors');
  answer(summary, () => (summary.errors.length === 0 ? 'There are no dead jobs.\n' : errorTable(summary)));
  if (summary.has_more && !isJson) report(`this covers only the ${counted(summary.looked_at, 'job')} that died most recently`);
}

function errorTable({ errors }: ErrorsDto): string {
  const rows = errors.map(({ jobs, last_hour: lastHour, last_at: at, queue, type, error }) => {
    return [jobs, lastHour, age(Date.now() - at), plain(queue), plain(type), firstLine(error, ERROR_WIDTH)];
  });
  return table(['JOBS', 'LAST HOUR', 'LAST', 'QUEUE', 'TYPE', 'ERROR'], rows);
}

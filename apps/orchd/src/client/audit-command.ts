import type { AuditDto } from '@orchd/api';
import type { Command } from 'commander';
import { plain, table } from '../cli/text.js';
import { clientCommand, type ClientContext } from './client-command.js';

export function addAuditCommand(program: Command): void {
  const command = program.command('audit').description('show who changed what, newest first');
  clientCommand(command, showAudit).option('--limit <n>', 'number of changes to show, up to 1000 (default: 100)');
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

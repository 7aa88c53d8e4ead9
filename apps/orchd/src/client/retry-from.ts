import type { JobDto, RetryPreviewDto } from '@orchd/api';
import { forgottenStepsText, noticeText } from '@orchd/api/display';
import { CommandError } from '../cli/command-error.js';
import { confirm } from '../cli/input.js';
import { report } from '../cli/output.js';
import { plain } from '../cli/text.js';
import { EXIT } from '../life-cycle/exit-codes.js';
import type { ClientContext } from './client-command.js';
import { pathOf } from './service-client.js';

/** Lists the steps that `jobs retry --from-step` forgets, and asks for confirmation unless this is a dry run. Resolves with the job. */
export async function previewRetry(
  { flags, service, answer }: ClientContext<{ fromStep?: string; yes?: true; dryRun?: true }>,
  id: string,
): Promise<JobDto> {
  const path = pathOf('jobs', id);
  const job = await service.get<JobDto>(path);
  const preview = await service.get<RetryPreviewDto>(`${path}/retry`, { from: flags.fromStep });
  const text = plain(`${noticeText(job) ?? ''} ${forgottenStepsText(preview.forgets, preview.keeps)}`.trim());
  if (flags.dryRun) answer(preview, () => `${text}\n`);
  else report(text);
  if (!flags.dryRun && !flags.yes && !(await confirm('Retry the job?')))
    throw new CommandError(EXIT.incomplete, 'aborted; nothing was changed');
  return job;
}

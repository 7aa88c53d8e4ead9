import type { AllQueuesDto } from '@orchd/api';
import type { Command } from 'commander';
import { warn } from '../cli/output.js';
import { age, plain, table } from '../cli/text.js';
import { clientCommand, type ClientContext } from './client-command.js';
import { pathOf } from './service-client.js';

interface PauseDto {
  readonly queue: string;
  readonly paused: boolean;
  readonly known?: boolean;
}

export function addQueueCommands(program: Command): void {
  clientCommand(program.command('queues').description("show each queue's jobs by state, and its longest wait"), list);
  clientCommand(program.command('pause <queue...>').description('stop starting jobs of these queues in all processes'), setPaused('pause'));
  clientCommand(program.command('resume <queue...>').description('resume paused queues'), setPaused('resume'));
}

export function queueTable({ queues, partial }: AllQueuesDto): string {
  const rows = queues.map(({ queue, ready, oldest_at: at, active, delayed, done, dead, paused }) => {
    return [plain(queue), ready, at === null ? '-' : age(Date.now() - at), active, delayed, done, dead, paused ? 'paused' : ''];
  });
  const note = partial.length === 0 ? '' : `The counts of ${partial.join(', ')} jobs are lower bounds.\n`;
  return table(['QUEUE', 'WAITING', 'OLDEST', 'RUNNING', 'SCHEDULED', 'DONE', 'DEAD', ''], rows) + note;
}

async function list({ service, answer }: ClientContext): Promise<void> {
  const all = await service.get<AllQueuesDto>('/queues', { states: 'all' });
  answer(all.queues, () => (all.queues.length === 0 ? 'No queue has jobs or is paused.\n' : queueTable(all)));
}

function setPaused(verb: 'pause' | 'resume'): (context: ClientContext, queues: string[]) => Promise<void> {
  return async ({ service, answer }, queues) => {
    const results: PauseDto[] = [];
    try {
      for (const queue of queues) {
        const result = await service.post<PauseDto>(`${pathOf('queues', queue)}/${verb}`);
        results.push(result);
        if (result.known === false) warn(`${queue} has no jobs, workers or schedules; check the spelling`);
      }
    } finally {
      // The queues that were changed before a failure are still reported.
      const lines = results.map(({ queue, paused }) => `${plain(queue)} is ${paused ? 'paused' : 'running'}.\n`);
      if (results.length > 0) answer(results, () => lines.join(''));
    }
  };
}

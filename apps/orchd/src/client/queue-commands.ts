import type { AllQueuesDto } from '@orchd/api';
import { BadArguments, CLIENT_EXIT, type ClientExit, type Command, type Given } from './command.js';
import { age, plain, table } from './text.js';

export const QUEUE_COMMANDS: readonly Command[] = [
  {
    name: 'queues',
    operands: '',
    help: 'The jobs of each queue by state, and how long the oldest has waited.',
    async run({ service, output }) {
      const all = await service.get<AllQueuesDto>('/queues', { states: 'all' });
      output.answer(all.queues, () => (all.queues.length === 0 ? 'No queue has jobs, and none is paused.\n' : queueTable(all)));
      return CLIENT_EXIT.done;
    },
  },
  {
    name: 'pause',
    operands: 'QUEUE...',
    help: 'Begins no more jobs of these queues, in any process. Running jobs go on.',
    run: (given) => turn(given, 'pause'),
  },
  { name: 'resume', operands: 'QUEUE...', help: 'Ends a pause.', run: (given) => turn(given, 'resume') },
];

export function queueTable({ queues, partial }: AllQueuesDto): string {
  const rows = queues.map(({ queue, ready, oldest_at: at, active, delayed, done, dead, paused }) => {
    return [plain(queue), ready, at === null ? '-' : age(Date.now() - at), active, delayed, done, dead, paused ? 'paused' : ''];
  });
  const note = partial.length === 0 ? '' : `There are more ${partial.join(', ')} jobs than were counted by queue.\n`;
  return table(['QUEUE', 'WAITING', 'OLDEST', 'RUNNING', 'SCHEDULED', 'DONE', 'DEAD', ''], rows) + note;
}

interface PauseAnswer {
  readonly queue: string;
  readonly paused: boolean;
  /** False: the name may be a slip. */
  readonly known?: boolean;
}

async function turn({ operands, service, output }: Given, verb: 'pause' | 'resume'): Promise<ClientExit> {
  if (operands.length === 0) throw new BadArguments('name a QUEUE');
  const answers: PauseAnswer[] = [];
  try {
    for (const queue of operands) {
      const answer = await service.post<PauseAnswer>(`/queues/${encodeURIComponent(queue)}/${verb}`);
      answers.push(answer);
      if (answer.known === false) output.tell(`${plain(queue)} has no jobs, workers or schedule: is that its name?`);
    }
  } finally {
    // Also where a later one is refused.
    const lines = answers.map(({ queue, paused }) => `${plain(queue)} is ${paused ? 'paused' : 'running'}.\n`);
    if (answers.length > 0) output.answer(answers, () => lines.join(''));
  }
  return CLIENT_EXIT.done;
}

import type { ErrorsDto } from '@orchd/api';
import { CLIENT_EXIT, type Command } from './command.js';
import { age, counted, firstLine, plain, table } from './text.js';

const ERROR_WIDTH = 100;

export const REPORT_COMMANDS: readonly Command[] = [
  {
    name: 'errors',
    operands: '',
    help: 'What dead jobs died of, first what is most frequent in the last hour.',
    async run({ service, output }) {
      const report = await service.get<ErrorsDto>('/errors');
      const { errors, looked_at: lookedAt, has_more: hasMore } = report;
      output.answer(report, () => {
        if (errors.length === 0) return 'No job is dead.\n';
        const rows = errors.map(({ jobs, last_hour: fresh, last_at: at, queue, type, error }) => {
          return [jobs, fresh, age(Math.max(0, Date.now() - at)), plain(queue), plain(type), firstLine(error, ERROR_WIDTH)];
        });
        return table(['JOBS', 'LAST HOUR', 'LAST', 'QUEUE', 'TYPE', 'ERROR'], rows);
      });
      if (hasMore && !output.isJson) output.tell(`these are the last ${counted(lookedAt, 'job')} that died; there are older ones`);
      return CLIENT_EXIT.done;
    },
  },
];

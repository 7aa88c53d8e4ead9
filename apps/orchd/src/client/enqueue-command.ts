import { BadArguments, CLIENT_EXIT, type ClientExit, type Command, type Given } from './command.js';
import { described, FINAL_STATES, path, type JobView } from './job-commands.js';
import { firstLine } from './text.js';
import { duration, META_FLAG, readMeta, readPayload, whole } from './values.js';

const WAIT_MS = 5000;
const ERROR_WIDTH = 100;

export const ENQUEUE: Command = {
  name: 'enqueue',
  operands: 'TYPE [PAYLOAD | -]',
  help: 'Adds a job. PAYLOAD is JSON; - reads it from the standard input.',
  flags: {
    queue: { value: 'QUEUE', help: 'where it waits; the service knows the queue of its own types' },
    priority: { value: 'N', help: '0 to 9, 9 first' },
    delay: { value: 'TIME', help: 'runs after 30s, 5m, 2h ...' },
    at: { value: 'INSTANT', help: 'runs at 2027-01-31T08:00:00Z or the like' },
    key: { value: 'KEY', help: 'a second job with this key is the first one again' },
    'max-attempts': { value: 'N', help: 'failures before it is dead' },
    meta: META_FLAG,
    wait: { help: 'until it is over; the exit code is 1 unless it is done' },
  },
  run: enqueue,
};

async function enqueue(given: Given): Promise<ClientExit> {
  const { operands, service, output } = given;
  const [type, payload, ...more] = operands;
  if (type === undefined || more.length > 0) throw new BadArguments('say TYPE and at most one PAYLOAD; a PAYLOAD with blanks wants quotes');
  const request = {
    type,
    payload: await readPayload(payload),
    queue: given.text('queue'),
    priority: whole(given, 'priority'),
    delay_ms: duration(given, 'delay'),
    run_at: given.text('at'),
    dedupe_key: given.text('key'),
    max_attempts: whole(given, 'max-attempts'),
    meta: readMeta(given),
  };
  const accepted = await service.post<{ id: string }>('/jobs', {}, request);
  if (!given.has('wait')) {
    output.answer(accepted, () => `${accepted.id}\n`);
    return CLIENT_EXIT.done;
  }
  for (let failed = 0; ;) {
    const job = await service.get<JobView>(path(accepted.id), { wait_ms: WAIT_MS });
    if (!FINAL_STATES.includes(job.state)) {
      if (job.attempts > failed)
        output.tell(`attempt ${job.attempts} of ${job.max_attempts} failed: ${firstLine(job.error?.message ?? '', ERROR_WIDTH)}`);
      failed = job.attempts;
      continue;
    }
    output.answer(job, () => described(job));
    return job.state === 'done' ? CLIENT_EXIT.done : CLIENT_EXIT.refused;
  }
}

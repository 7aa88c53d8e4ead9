import type { GroupRateDto, JobRequestDto, UniqueDto } from '@orchd/api';
import { UsageError } from '../cli/command-error.js';
import { readPayload } from './payload.js';
import { duration, freeText, positiveNumber, word, type RequestFlags } from './values.js';

interface CompositionFlags {
  readonly group: string;
  readonly groupLimit: number;
  readonly groupRate: GroupRateDto;
  readonly groupKeepSlot: boolean;
  readonly unique: string;
  readonly until: string;
  readonly debounce: string;
  readonly maxDelayMs: number;
  readonly children: string;
  readonly childrenTimeoutMs: number;
}

/** The flags of `enqueue` that combine into the nested fields of a request. */
export const COMPOSITION_FLAGS: RequestFlags<CompositionFlags> = {
  group: ['--group <key>', 'run only a limited number of jobs with this key at a time', freeText],
  groupLimit: ['--group-limit <n>', "that number (default: the handler's groupLimit)", positiveNumber],
  groupRate: ['--group-rate <jobs/duration>', 'how often the group may start a job, such as 60/1m', rate],
  groupKeepSlot: ['--group-keep-slot', 'also count started jobs that sleep or wait toward that number', () => true],
  unique: ['--unique <key>', 'add no job while another one of this type holds the key', freeText],
  until: ['--unique-until <event>', 'when the job releases the key: started or finished (default)', word],
  debounce: ['--debounce <key>', 'run once, with the last payload, after no repeat has arrived for --delay', freeText],
  maxDelayMs: ['--max-delay <duration>', 'longest wait of a debounced job (default: ten times --delay)', duration],
  children: ['--children <json>', 'JSON array of jobs that run before this one, or - to read it from standard input', (json) => json],
  childrenTimeoutMs: ['--children-timeout <duration>', 'stop waiting for the children after this long', duration],
};

/** Adds the group, key and children that the flags describe to a request. The service validates their values. */
export async function compose(request: JobRequestDto, flags: Partial<CompositionFlags>): Promise<JobRequestDto> {
  const { group, groupLimit, groupRate, groupKeepSlot, unique, until, debounce, maxDelayMs, children, childrenTimeoutMs } = flags;
  requires('--group-limit', groupLimit, '--group', group);
  requires('--group-rate', groupRate, '--group-limit', groupLimit);
  requires('--group-keep-slot', groupKeepSlot, '--group-limit', groupLimit);
  requires('--unique-until', until, '--unique', unique);
  requires('--debounce', debounce, '--delay', request.delay_ms);
  requires('--max-delay', maxDelayMs, '--debounce', debounce);
  requires('--children-timeout', childrenTimeoutMs, '--children', children);
  return {
    ...request,
    group:
      group === undefined || groupLimit === undefined
        ? group
        : { key: group, limit: groupLimit, rate: groupRate, keep_slot: groupKeepSlot },
    unique: unique === undefined ? undefined : { key: unique, until: until as UniqueDto['until'] },
    ...(debounce !== undefined && { debounce: { key: debounce, ms: request.delay_ms!, max_ms: maxDelayMs }, delay_ms: undefined }),
    children: (await readPayload(children, '--children')) as JobRequestDto['children'],
    children_timeout_ms: childrenTimeoutMs,
  };
}

function rate(value: string, flag: string): GroupRateDto {
  const [, jobs, period] = /^(\d+)\/(\d.*)$/.exec(word(value, flag)) ?? [];
  if (jobs === undefined) throw new UsageError(`${flag} must be a number of jobs and a duration, such as 60/1m`);
  return { jobs: positiveNumber(jobs, flag), per_ms: duration(period!, flag) };
}

function requires(flag: string, value: unknown, otherFlag: string, otherValue: unknown): void {
  if (value !== undefined && otherValue === undefined) throw new UsageError(`${flag} requires ${otherFlag}`);
}

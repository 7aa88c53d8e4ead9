import {
  assertPostgresSchema,
  assertPostgresUrl,
  assertRedisPem,
  assertRedisUrl,
  durationMs,
  folderName,
  InvalidArgumentError,
  LIMITS,
  QUEUE_PATTERN,
  sizeBytes,
  trueOrFalse,
} from '@orchd/storage';
import type { HttpHost, QueueSetting } from './settings.js';

/**
 * Reads a setting or throws a {@link BadSetting} that says what would have been right.
 *
 * @param text without blanks and quotes around it
 * @param asWritten with them
 */
export type SettingParser<T> = (text: string, asWritten?: string) => T;

export class BadSetting extends Error {}

const INTEGER = /^(?:0|[1-9][0-9]*)$/;

/** Decimal digits and nothing else: no sign, exponent, hex, blanks or leading zeroes, of which each reader makes something else. */
export function integer(min: number, max: number): SettingParser<number> {
  return (text) => {
    const value = Number(text);
    if (!INTEGER.test(text) || value < min || value > max) throw new BadSetting(`must be a whole number ${min}..${max}`);
    return value;
  };
}

/** In ms. */
export function duration(min: number, max: number): SettingParser<number> {
  return (text) => within(durationMs(text), min, max, 'ms, or a duration such as 500ms, 30s, 5m or 2h');
}

/** In ms; `forever` is Infinity. */
export const durationOrForever: SettingParser<number> = (text) => {
  const ms = /^forever$/i.test(text) ? Infinity : durationMs(text);
  if (!(ms >= 0)) throw new BadSetting('must be ms, a duration such as 500ms, 30s or 5m, or forever');
  return ms;
};

/** In bytes. */
export function size(min: number, max: number): SettingParser<number> {
  return (text) => within(sizeBytes(text), min, max, 'bytes, or a size such as 64kb or 16mb');
}

function within(value: number, min: number, max: number, form: string): number {
  if (!Number.isSafeInteger(value) || value < min || value > max) throw new BadSetting(`must be ${form}, from ${min} to ${max}`);
  return value;
}

export function oneOf<const T extends string>(choices: readonly T[]): SettingParser<T> {
  return (text) => {
    const choice = choices.find((candidate) => candidate === text.toLowerCase());
    if (choice === undefined) throw new BadSetting(`must be ${choices.join(' or ')}`);
    return choice;
  };
}

export const onOff: SettingParser<boolean> = (text) => {
  const value = trueOrFalse(text);
  if (value === null) throw new BadSetting('must be on or off');
  return value;
};

/** A host name; what it names is looked at when it is used. */
export const plainText: SettingParser<string> = (text) => {
  if (text === '' || text.includes('\0')) throw new BadSetting('must not be empty');
  return text;
};

export const folder: SettingParser<string> = (text, asWritten = text) => plainText(folderName(asWritten));

/** Nothing stands for no folder. */
export const folderOrNone: SettingParser<string | null> = (text, asWritten) => (text === '' ? null : folder(text, asWritten));

/** `token,...`, each as the header `Authorization` can hold it (RFC 6750), and too long to be guessed; empty: none. */
export const tokens: SettingParser<readonly string[]> = (text) => {
  if (text === '') return [];
  return eachOf(text, (token) => {
    if (/^[A-Za-z0-9._~+/-]+=*$/.test(token) && token.length >= 16) return token;
    throw new BadSetting('must be TOKEN or OLD,NEW, each with 16 or more characters and none but A-Z a-z 0-9 . _ ~ + / - and = at the end');
  });
};

export function matching(pattern: RegExp): SettingParser<string> {
  return (text) => {
    if (!pattern.test(text)) throw new BadSetting(`must match ${pattern.source}`);
    return text;
  };
}

export const redisUrl = checkedBy(assertRedisUrl);
export const postgresUrl = checkedBy(assertPostgresUrl);
export const postgresSchema = checkedBy(assertPostgresSchema);

/** PEM, or the name of a file with it; empty: none. */
export function pem(setting: Parameters<typeof assertRedisPem>[0]): SettingParser<string> {
  return checkedBy((text) => text === '' || assertRedisPem(setting, text));
}

function checkedBy(assert: (text: string) => unknown): SettingParser<string> {
  return (text) => {
    try {
      assert(text);
      return text;
    } catch (error) {
      if (!(error instanceof InvalidArgumentError)) throw error;
      throw new BadSetting(error.message.slice(`${error.field}: `.length));
    }
  };
}

/** `name[:workers][@jobs/ms],...`: the queues a process serves, and at which rate. */
export function queueList(maxWorkers: number): SettingParser<readonly QueueSetting[]> {
  const workerCount = integer(1, maxWorkers);
  const [jobCount, period] = [integer(1, LIMITS.rateJobs), duration(1, LIMITS.ratePerMs)];
  return (text) => {
    const seen = new Set<string>();
    return eachOf(text, (queue) => {
      const parts = /^([^:@]*)(?::([^:@]*))?(?:@([^/]*)[/](.*))?$/.exec(queue.replace(/\s*([:@/])\s*/g, '$1')) ?? [];
      const [, name = '', workers, jobs, perMs] = parts;
      if (!QUEUE_PATTERN.test(name)) throw new BadSetting('must be name[:workers][@jobs/ms],... with names of letters, digits, _ and -');
      if (seen.has(name)) throw new BadSetting(`names the queue ${name} twice`);
      seen.add(name);
      const part = <T>(what: string, parse: SettingParser<T>, value: string): T => partOf(`${what} of ${name}`, parse, value);
      const rate = jobs === undefined ? undefined : { jobs: part('jobs', jobCount, jobs), perMs: part('ms', period, perMs!) };
      return { name, workers: workers === undefined ? null : part('workers', workerCount, workers), rate };
    });
  };
}

/** What is wrong with one part of a setting, with its name. */
function partOf<T>(name: string, parse: SettingParser<T>, text: string): T {
  try {
    return parse(text);
  } catch (error) {
    throw error instanceof BadSetting ? new BadSetting(`${name} ${error.message}`) : error;
  }
}

/** The parts of a list with commas between, and perhaps blanks; what is wrong with them, all at once. */
function eachOf<T>(text: string, parse: SettingParser<T>): T[] {
  const problems = new Set<string>();
  const values = text.split(',').map((part) => {
    try {
      return parse(part.trim());
    } catch (error) {
      if (!(error instanceof BadSetting)) throw error;
      problems.add(error.message);
      return undefined as T;
    }
  });
  if (problems.size > 0) throw new BadSetting([...problems].join('; '));
  return values;
}

const HTTP_HOST = /^((?:[*][.])?[A-Za-z0-9](?:[A-Za-z0-9.-]*[A-Za-z0-9])?|\[[0-9A-Fa-f:.]+\])(?::([0-9]{1,5}))?$/;

/** `host[:port],...`, an IPv6 address in brackets, `*.name` for all names below one; empty: none. As a URL would write it. */
export const httpHosts: SettingParser<readonly HttpHost[]> = (text) => {
  if (text === '') return [];
  const portNumber = integer(1, 65_535);
  return eachOf(text, (part) => {
    const [, host, port] = HTTP_HOST.exec(part) ?? [];
    if (host === undefined) throw new BadSetting('must be host[:port],... with names, addresses, or *.name');
    const bare = host.replace(/^\[(.*)\]$/, '$1').toLowerCase();
    return { host: bare, port: port === undefined ? null : portNumber(port) };
  });
};

/** Nothing stands for what each job type has of its own. */
export function ofTheType(parse: SettingParser<number>): SettingParser<number | null> {
  return (text) => (text === '' ? null : parse(text));
}

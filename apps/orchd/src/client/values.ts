import type { RateDto } from '@orchd/api';
import { BadSetting, bareText, durationMs } from '@orchd/storage/settings';
import { Option, type Command } from 'commander';
import { UsageError } from '../cli/command-error.js';
import { warn } from '../cli/output.js';

/** Converts the value of a flag, or throws a `UsageError` that mentions `flag`. */
type ValueParser<T> = (value: string, flag: string) => T;

/** The flags that fill in a request, keyed by the field of the HTTP API that each of them sets. */
export type RequestFlags<Request> = {
  readonly [Field in keyof Request]?: readonly [syntax: string, help: string, parse: ValueParser<Request[Field]>];
};

export function addFlags<Request>(command: Command, table: RequestFlags<Request>): Command {
  for (const [, option] of optionsOf(table)) command.addOption(option);
  return command;
}

export function requestFields<Request>(table: RequestFlags<Request>, flags: object): Partial<Request> {
  const fields: Partial<Request> = {};
  for (const [field, option] of optionsOf(table)) {
    const value = (flags as Record<string, string | undefined>)[option.attributeName()];
    if (value !== undefined) fields[field] = table[field]![2](value, `--${option.name()}`);
  }
  return fields;
}

function optionsOf<Request>(table: RequestFlags<Request>): [keyof Request, Option][] {
  return (Object.keys(table) as (keyof Request)[]).map((field) => [field, new Option(table[field]![0], table[field]![1])]);
}

/** A name or keyword. Quotes around it are dropped, because cmd.exe passes single quotes through. */
export const word: ValueParser<string> = (value) => bareText(value);

/** Like `word`, but for text in which quotes and spaces could have been intended. */
export const freeText: ValueParser<string> = (value, flag) => {
  const text = bareText(value);
  if (text !== value) warn(`the quotes or spaces around the value of ${flag} are dropped; using ${JSON.stringify(text)}`);
  return text;
};

export const wholeNumber: ValueParser<number> = (value, flag) => {
  const text = bareText(value);
  if (!/^\d{1,15}$/.test(text)) throw new UsageError(`${flag} must be a whole number`);
  return Number(text);
};

export const positiveNumber: ValueParser<number> = (value, flag) => {
  const number = wholeNumber(value, flag);
  if (number === 0) throw new UsageError(`${flag} must be at least 1`);
  return number;
};

/** The value of a flag that removes a limit. */
export const NONE = 'none';

export const rateOrNone: ValueParser<RateDto | null> = (value, flag) => {
  if (bareText(value) === NONE) return null;
  const [, jobs, period] = /^(\d+)\/(.+)$/.exec(bareText(value)) ?? [];
  if (jobs === undefined || period === undefined) throw new UsageError(`${flag} must be a rate such as 10/1s or 500/1m, or ${NONE}`);
  return { jobs: positiveNumber(jobs, flag), per_ms: duration(/^[a-z]+$/i.test(period) ? `1${period}` : period, flag) };
};

/** Returns milliseconds. */
export const duration: ValueParser<number> = (value, flag) => {
  const text = bareText(value);
  let ms: number;
  try {
    ms = durationMs(text);
  } catch (error) {
    throw error instanceof BadSetting ? new UsageError(`${flag} ${error.message}`) : error;
  }
  if (Number.isNaN(ms)) throw new UsageError(`${flag} must be a duration such as 30s, 5m or 2h`);
  if (/^[1-9]\d*$/.test(text))
    throw new UsageError(`${flag} ${text} has no unit. Write ${text}ms, ${text}s, ${text}m, ${text}h or ${text}d`);
  return Math.round(ms);
};

export const pairs: ValueParser<Record<string, string>> = (value, flag) => {
  const entries = new Map<string, string>();
  for (const pair of bareText(value).split(',')) {
    const separator = pair.indexOf('=');
    if (separator < 1) throw new UsageError(`${flag} must be a list of pairs such as tenant=acme,request=42`);
    const name = pair.slice(0, separator).trim();
    if (entries.has(name)) throw new UsageError(`${flag} sets ${name} twice`);
    entries.set(name, pair.slice(separator + 1).trim());
  }
  return Object.fromEntries(entries);
};

export const META_FLAG = ['--meta <a=b,c=d>', 'short strings for the handler and for operators', pairs] as const;

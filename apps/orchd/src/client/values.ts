import { durationMs } from '@orchd/storage/settings';
import { text as readAll } from 'node:stream/consumers';
import { BadArguments, type Flag, type Given } from './command.js';

export const META_FLAG: Flag = { value: 'A=B,C=D', help: 'short texts for the handler and for operators' };

export async function readPayload(given: string | undefined): Promise<unknown> {
  if (given === undefined) return undefined;
  const json = given === '-' ? await readAll(process.stdin) : given;
  try {
    return JSON.parse(json.replace(/^\ufeff/, ''), (name, value: unknown) => {
      if (value === Infinity || value === -Infinity) throw new Error(`the number at '${name}' is too large`);
      return value;
    });
  } catch (error) {
    throw new BadArguments(`PAYLOAD is not JSON: ${(error as Error).message}. A text is '"text"'`, { cause: error });
  }
}

export function whole(given: Given, flag: string): number | undefined {
  const text = given.text(flag);
  if (text === undefined) return undefined;
  if (!/^\d+$/.test(text)) throw new BadArguments(`--${flag} must be a whole number`);
  return Number(text);
}

export function duration(given: Given, flag: string): number | undefined {
  const text = given.text(flag);
  if (text === undefined) return undefined;
  const ms = durationMs(text);
  if (Number.isNaN(ms)) throw new BadArguments(`--${flag} must be a time such as 30s, 5m or 2h`);
  return Math.round(ms);
}

export function readMeta(given: Given): Record<string, string> | undefined {
  const entries = given
    .text('meta')
    ?.split(',')
    .map((pair) => {
      const at = pair.indexOf('=');
      if (at < 1) throw new BadArguments('--meta must be as tenant=acme,request=42');
      return [pair.slice(0, at).trim(), pair.slice(at + 1).trim()] as const;
    });
  return entries && Object.fromEntries(entries);
}

import { isUtf8 } from 'node:buffer';
import { existsSync, readFileSync } from 'node:fs';
import { UsageError } from './command-error.js';
import { warn } from './output.js';

const RAW_ARGUMENTS = '/proc/self/cmdline';

/** Node silently replaces argument bytes that are not UTF-8 with U+FFFD. Only Linux shows whether that happened or the character was typed. */
export function checkArgumentEncoding(argv: readonly string[]): void {
  if (!argv.some((argument) => argument.includes('\ufffd'))) return;
  if (existsSync(RAW_ARGUMENTS) && !isUtf8(readFileSync(RAW_ARGUMENTS))) {
    throw new UsageError('arguments must be UTF-8; check the encoding of the script or terminal');
  }
  warn('an argument contains the replacement character U+FFFD, which usually means that the original text was not UTF-8');
}

/** Decodes UTF-8, or the UTF-16 with a byte order mark that Windows PowerShell writes. Any other encoding would be a guess. */
export function decodeText(bytes: Buffer, name: string): string {
  const encoding = { fffe: 'utf-16le', feff: 'utf-16be' }[bytes.toString('hex', 0, 2)] ?? 'utf-8';
  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch (error) {
    throw new UsageError(`${name} must be UTF-8; convert it first, for example with iconv -f WINDOWS-1252 -t UTF-8`, { cause: error });
  }
  if (text.includes('\0')) throw new UsageError(`${name} must be UTF-8, but contains NUL bytes; it may be UTF-16 or UTF-32`);
  return text;
}

/** Asks a yes/no question on the terminal. Resolves with true without asking if there is no terminal, so that scripts are never blocked. */
export async function confirm(question: string): Promise<boolean> {
  if (!process.stdin.isTTY || !process.stderr.isTTY) return true;
  const { createInterface } = await import('node:readline');
  process.stderr.write(`${question} [y/N] `);
  const lines = createInterface({ input: process.stdin });
  const answer = await new Promise<string>((resolve) => lines.once('line', resolve).once('close', () => resolve('')));
  lines.close();
  return /^y(es)?$/i.test(answer.trim());
}

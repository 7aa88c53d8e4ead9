import { isUtf8 } from 'node:buffer';
import { CommandError, UsageError } from '../../cli/command-error.js';
import { warn } from '../../cli/output.js';
import { EXIT } from '../../life-cycle/exit-codes.js';

export interface Row {
  /** The line on which the row starts, counting from 1. */
  readonly line: number;
  readonly value: unknown;
}

/** A payload has at most 1 MiB. This limit leaves room for escapes, and keeps a file without line breaks from filling the memory. */
export const MAX_ROW_LENGTH = 8 * 2 ** 20;
const QUOTED_LENGTH = 60;
const BYTE_ORDER_MARK = /^\ufeff/;

export class LineError extends CommandError {
  constructor(line: number, problem: string) {
    super(EXIT.badSetting, `line ${line}: ${problem}`);
  }
}

export function warnAbout(line: number, problem: string): void {
  warn(`line ${line}: ${problem}`);
}

export function quote(value: string): string {
  return JSON.stringify(value.length > QUOTED_LENGTH ? `${value.slice(0, QUOTED_LENGTH)}...` : value);
}

/**
 * Adds lines to `start` until there are enough, and returns them together with a stream of those lines and all later ones. A read error is
 * thrown by that stream, so that the lines before the error are still processed.
 */
export async function lookAhead(
  source: AsyncIterableIterator<string>,
  start: string[],
  isEnough: (start: readonly string[]) => boolean,
): Promise<{ start: readonly string[]; lines: AsyncGenerator<string> }> {
  let failure: Error | undefined;
  try {
    while (!isEnough(start)) {
      const next = await source.next();
      if (next.done) break;
      start.push(next.value);
    }
  } catch (error) {
    failure = error as Error;
  }
  async function* lines(): AsyncGenerator<string> {
    yield* start;
    if (failure) throw failure;
    yield* source;
  }
  return { start, lines: lines() };
}

/**
 * Decodes a stream and yields its lines, each with its line break. Unless `encoding` is given, it recognizes UTF-8 and UTF-16, and falls back
 * to Windows-1252, in which Excel saves CSV files in Western Europe and the Americas.
 */
export async function* textLines(chunks: AsyncIterable<Buffer>, encoding?: string): AsyncGenerator<string> {
  const declared = encoding === undefined ? undefined : knownEncoding(encoding);
  let decoding: Decoding | undefined;
  let rest = '';
  let heldBack = '';
  let lineNumber = 0;
  const decodeLine = (raw: string): string => {
    const line = decoding!.line(raw, ++lineNumber);
    if (line.includes('\0')) throw new LineError(lineNumber, 'is not text. Save a spreadsheet as CSV, in UTF-8');
    return line.replace(BYTE_ORDER_MARK, '');
  };
  for await (const chunk of withFullStart(chunks)) {
    decoding ??= decodingOf(chunk, declared);
    const text: string = heldBack + decoding.chunk(chunk, lineNumber + 1);
    // A final CR is held back, because an LF may follow in the next chunk.
    heldBack = text.endsWith('\r') ? '\r' : '';
    let start = 0;
    for (const { 0: lineBreak, index } of text.matchAll(/\r?\n|\r(?!$)/g)) {
      const end = index + lineBreak.length;
      yield decodeLine(rest + text.slice(start, end));
      rest = '';
      start = end;
    }
    rest += text.slice(start, text.length - heldBack.length);
    if (rest.length > MAX_ROW_LENGTH) throw new LineError(lineNumber + 1, 'is longer than 8 MiB');
  }
  rest += heldBack + (decoding?.chunk(undefined, lineNumber + 1) ?? '');
  // Some Windows programs finish a file with Ctrl-Z.
  if (rest !== '' && rest !== '\x1a') yield decodeLine(rest);
}

/** UTF-16 must be decoded before it is split into lines. Other encodings are decoded line by line, so that errors have an exact line. */
interface Decoding {
  chunk(bytes: Buffer | undefined, line: number): string;
  line(text: string, line: number): string;
}

function decodingOf(start: Buffer, declared: string | undefined): Decoding {
  const hex = start.toString('hex', 0, 4);
  const marked = Object.entries({ efbbbf: 'utf-8', fffe: 'utf-16le', feff: 'utf-16be' }).find(([mark]) => hex.startsWith(mark))?.[1];
  const unmarked = /^..00..00/.test(hex) ? 'utf-16le' : /^00..00/.test(hex) ? 'utf-16be' : undefined;
  const encoding = marked ?? declared ?? unmarked;
  if (!encoding?.startsWith('utf-16')) return { chunk: (bytes) => bytes?.toString('latin1') ?? '', line: lineDecoder(encoding) };
  const decoder = new TextDecoder(encoding, { fatal: true });
  const chunk: Decoding['chunk'] = (bytes, line) => {
    try {
      return decoder.decode(bytes, { stream: bytes !== undefined });
    } catch {
      throw new LineError(line, 'this line or a later one is not valid UTF-16');
    }
  };
  return { chunk, line: (text) => text };
}

/** Without a known encoding, the first line that is not ASCII decides. */
function lineDecoder(known: string | undefined): Decoding['line'] {
  let decoder = known === undefined ? undefined : new TextDecoder(known, { fatal: true });
  return (text, line) => {
    if (!/[\x80-\xff]/.test(text)) return text;
    const bytes = Buffer.from(text, 'latin1');
    if (known === undefined) {
      const encoding = isUtf8(bytes) ? 'utf-8' : 'windows-1252';
      if (decoder === undefined && encoding !== 'utf-8')
        warn(`line ${line} is not UTF-8, so the file is read as Windows-1252; see --encoding`);
      decoder ??= new TextDecoder(encoding, { fatal: true });
      if (decoder.encoding !== encoding) throw new LineError(line, 'has a different encoding than earlier lines. Save the file as UTF-8');
    }
    try {
      // Without `stream`, some versions of Node decode Windows-1252 as Latin-1, which loses characters such as the euro sign.
      return decoder!.decode(bytes, { stream: true }) + decoder!.decode();
    } catch {
      throw new LineError(line, `is not valid ${decoder!.encoding}`);
    }
  };
}

function knownEncoding(label: string): string {
  try {
    return new TextDecoder(label).encoding;
  } catch (error) {
    throw new UsageError('--encoding must be a name such as utf-8, windows-1250 or shift_jis', { cause: error });
  }
}

/** Makes the first chunk long enough to recognize the encoding. */
async function* withFullStart(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let start: Buffer | null = Buffer.alloc(0);
  for await (const chunk of chunks) {
    const bytes: Buffer = start === null ? chunk : Buffer.concat([start, chunk]);
    start = start !== null && bytes.length < 4 ? bytes : null;
    if (start === null) yield bytes;
  }
  if (start !== null) yield start;
}

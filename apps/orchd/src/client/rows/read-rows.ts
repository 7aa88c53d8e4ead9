import { extname } from 'node:path';
import { UsageError } from '../../cli/command-error.js';
import { parsePayload } from '../payload.js';
import { csvRows, type CsvOptions } from './csv-rows.js';
import { checkDecoded, LineError, lookAhead, textLines, type Row } from './text-lines.js';

const FORMATS: Readonly<Record<string, string>> = { '.csv': 'csv', '.tsv': 'csv', '.jsonl': 'jsonl', '.ndjson': 'jsonl' };
const CSV_FLAGS = {
  delimiter: '--delimiter',
  headerLine: '--header-line',
  columns: '--columns',
  spaces: '--spaces',
  allRows: '--all-rows',
} as const;

export interface RowOptions extends CsvOptions {
  readonly encoding?: string;
}

/** Reads JSON Lines or CSV as a stream. Throws a `CommandError` that reports the line of the first invalid row. */
export async function* readRows(chunks: AsyncIterable<Buffer>, options: RowOptions): AsyncGenerator<Row, void> {
  const { start, lines } = await lookAhead(textLines(chunks, options.encoding), [], (seen) => Boolean(seen.at(-1)?.trim()));
  const format = options.format ?? formatOf(start, options);
  if (format === 'csv' || format === 'tsv') return yield* csvRows(lines, options);
  if (format !== 'jsonl') throw new UsageError('--format must be csv, tsv or jsonl');
  const [, csvFlag] = Object.entries(CSV_FLAGS).find(([field]) => options[field as keyof CsvOptions] !== undefined) ?? [];
  if (csvFlag !== undefined) throw new UsageError(`${csvFlag} applies only to CSV`);
  let line = 0;
  for await (const text of lines) {
    checkDecoded(text, ++line);
    if (text.trim() !== '') yield { line, value: await parseLine(text, line) };
  }
}

async function parseLine(text: string, line: number): Promise<unknown> {
  try {
    return await parsePayload(text, `line ${line}`, '');
  } catch (error) {
    if (!isLeftOpen(text)) throw error;
    const [kind, filter] = text.trimStart().startsWith('[') ? ['array', "'.[]'"] : ['object', '.'];
    const advice = `JSON Lines needs one payload per line. If the ${kind} spans several lines, convert the file with jq -c ${filter}`;
    throw new LineError(line, `starts a JSON ${kind} that is not closed on the same line. ${advice}`);
  }
}

/** Returns true if the line starts an array or an object, and opens more brackets than it closes. */
function isLeftOpen(text: string): boolean {
  const syntax = text.replace(/\\./g, '').replace(/"[^"]*"/g, '');
  // A remaining quote means that a string is broken, which the parser's own message explains.
  return /^\s*[[{]/.test(text) && !syntax.includes('"') && syntax.split(/[[{]/).length > syntax.split(/[\]}]/).length;
}

function formatOf(start: readonly string[], { file, headerLine }: RowOptions): string {
  const first = start.at(-1)?.trim() ?? '';
  const declared = FORMATS[extname(file).toLowerCase()];
  if (declared === 'csv' && /^(\[\s*)?\{\s*"|^[[{]$/.test(first)) {
    throw new LineError(start.length, 'looks like JSON, although the file name suggests CSV. Pass --format jsonl or --format csv');
  }
  if (declared !== undefined || headerLine !== undefined) return declared ?? 'csv';
  if (!first.startsWith('[')) return first.startsWith('{') ? 'jsonl' : 'csv';
  throw new LineError(start.length, `starts a JSON array. Convert it with jq -c '.[]', or pass --format jsonl if each line is a payload`);
}

import { extname } from 'node:path';
import { UsageError } from '../../cli/command-error.js';
import { checkSingleColumn, detectDelimiter } from './csv-delimiter.js';
import { checkHeader } from './csv-header.js';
import { CsvParser, sampleRecords } from './csv-parser.js';
import { CsvTable, type TableOptions } from './csv-table.js';
import type { Row } from './row.js';
import { lookAhead } from './text-lines.js';

/** The delimiter and the header are judged by a sample of at most this size, before the first row is yielded. */
const SAMPLE_LINES = 100;
const SAMPLE_CHARACTERS = 2 ** 18;
const SEP_LINE = /^"?sep=(.)"?[,;\s]*$/i;
const EMPTY_ROW = /^[\s,;|]*$/;

export interface CsvOptions extends TableOptions {
  readonly file: string;
  readonly delimiter?: string;
  /** The lines before this one are skipped, and the header is not checked for plausibility. */
  readonly headerLine?: number;
}

/** Yields each row as an object of strings, whose keys are the names of the columns. Rows without any value are skipped. */
export async function* csvRows(source: AsyncIterableIterator<string>, options: CsvOptions): AsyncGenerator<Row, void> {
  const { columns, headerLine } = options;
  const preamble = await skipPreamble(source, headerLine);
  if (!preamble) return;
  const { firstLine, text } = preamble;
  let characters = 0;
  const { start, lines } = await lookAhead(source, [text], (seen) => {
    characters += seen.at(-1)!.length;
    return seen.length >= SAMPLE_LINES || characters >= SAMPLE_CHARACTERS;
  });
  const hasHeader = columns === undefined || headerLine !== undefined;
  const clues = { extension: extname(options.file).toLowerCase(), columns: hasHeader ? undefined : columns.length };
  const delimiter = options.delimiter ?? preamble.delimiter ?? detectDelimiter(start, firstLine, clues);
  const parser = new CsvParser(delimiter, firstLine);
  let table = hasHeader ? undefined : new CsvTable(undefined, options);
  for await (const line of lines) {
    const record = parser.read(line);
    if (!record) continue;
    if (table) {
      const value = table.toObject(record);
      if (value) yield { line: record.line, value };
    } else {
      const below = sampleRecords(start, delimiter, firstLine).slice(1);
      if (headerLine === undefined) checkHeader(record, below);
      if (options.delimiter === undefined) checkSingleColumn(record, below);
      table = new CsvTable(record, options);
    }
  }
  parser.finish();
}

/** Reads up to the first line of the table, and returns that line and the delimiter that an Excel `sep=` line declares. */
async function skipPreamble(
  source: AsyncIterator<string>,
  headerLine: number | undefined,
): Promise<{ firstLine: number; text: string; delimiter: string | undefined } | undefined> {
  let delimiter: string | undefined;
  for (let line = 1; ; line++) {
    const next = await source.next();
    if (next.done) break;
    const declared = SEP_LINE.exec(next.value)?.[1];
    delimiter ??= declared;
    if (line >= (headerLine ?? 1) && declared === undefined && !EMPTY_ROW.test(next.value)) {
      return { firstLine: line, text: next.value, delimiter };
    }
  }
  if (headerLine !== undefined) throw new UsageError(`--header-line ${headerLine} is after the last row of the file`);
  return undefined;
}

import { extname } from 'node:path';
import { UsageError } from '../../cli/command-error.js';
import { checkSingleColumn, DELIMITERS, detectDelimiter } from './csv-delimiter.js';
import { FooterDetector } from './csv-footer.js';
import { checkHeader, columnNames, isRule, looksLikeData, ONE_COLUMN_ADVICE, renameAdvice } from './csv-header.js';
import { CsvParser, sampleRecords } from './csv-parser.js';
import { hasValue, OFTEN_UNQUOTED, trimmedValues, unquotedAdvice, type CsvRecord } from './csv-record.js';
import { findTitledTable, rejectFooter, titledTable } from './csv-report.js';
import { untilTotals, type TableRow } from './csv-totals.js';
import { checkDecoded, LineError, lookAhead, quote, warnAbout, type Row } from './text-lines.js';

/** The delimiter and the header are judged by a sample of at most this size, before the first row is yielded. */
const SAMPLE_LINES = 100;
const SAMPLE_CHARACTERS = 2 ** 18;
const SEP_LINE = /^"?sep=(.)"?[,;\s]*$/i;
/** Windows PowerShell writes the type of its objects above the header. */
const TYPE_LINE = /^"?#TYPE [\w.]/;
const EMPTY_ROW = /^[\s,;|]*$/;

export interface CsvOptions {
  /** Its extension selects the default format and delimiter. */
  readonly file: string;
  /** With `tsv`, quotes are text. With `csv`, they enclose values. By default, a row that can be read in both ways is rejected. */
  readonly format?: string;
  readonly delimiter?: string;
  /** The lines before this one are skipped, and the header is not checked for plausibility. */
  readonly headerLine?: number;
  /** The names of the columns, which replace those in the header. A column with an empty name is left out. */
  readonly columns?: readonly string[];
  /** What happens to the spaces around unquoted values. By default, they are trimmed if the file has spaces after its delimiters. */
  readonly spaces?: 'keep' | 'trim';
  /** Accepts rows that look like a footer, and `\N` as a string. */
  readonly allRows?: true;
  /** The caller skips the rows before this line, so totals among them are harmless. */
  readonly fromLine?: number;
}

/** Yields each row as an object of strings, whose keys are the names of the columns. Rows without any value are skipped. */
export async function* csvRows(source: AsyncIterableIterator<string>, options: CsvOptions): AsyncGenerator<Row, void> {
  const rows = tableRows(source, options);
  const footer = options.allRows ? undefined : new FooterDetector();
  try {
    for await (const { line, value, record } of options.allRows ? rows : untilTotals(rows, options.fromLine ?? 1)) {
      footer?.add(line, trimmedValues(record));
      yield { line, value };
    }
  } finally {
    // If a later line of a footer stops the command, the lines above it have still become jobs.
    footer?.finish();
  }
}

async function* tableRows(source: AsyncIterableIterator<string>, options: CsvOptions): AsyncGenerator<TableRow, void> {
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
  const quotesAreText = options.format === 'tsv';
  const declared = options.delimiter ?? preamble.delimiter ?? (quotesAreText ? '\t' : undefined);
  const delimiter = declared ?? detectDelimiter(start, firstLine, clues);
  const sample = sampleRecords(start, { delimiter, quotesAreText }, firstLine);
  let titled = hasHeader && headerLine === undefined ? findTitledTable(sample) : undefined;
  if (titled && declared === undefined) {
    // The title may have misled the detection, so the table alone must give the same delimiter.
    const { line } = titled.header;
    if (detectDelimiter(start.slice(line - firstLine), line, clues) !== delimiter) titled = undefined;
  }
  const report = (headerLine ?? 1) > 1 ? titledTable(sample) : titled;
  const parser = new CsvParser({ delimiter, quotesAreText }, firstLine);
  let table = hasHeader ? undefined : new CsvTable(undefined, delimiter, options);
  let lineNumber = firstLine;
  for await (const line of lines) {
    checkDecoded(line, lineNumber++);
    const record = parser.read(line);
    if (!record || (titled && record.line < titled.header.line)) continue;
    if (table) {
      if (report && !options.allRows && record.line >= (options.fromLine ?? 1)) rejectFooter(report, record);
      const value = table.toObject(record);
      if (value) yield { line: record.line, value, record };
    } else {
      const below = sample.filter((row) => row.line > record.line);
      if (headerLine === undefined) checkHeader(record, below);
      if (options.delimiter === undefined) checkSingleColumn(record, below);
      table = new CsvTable(record, delimiter, options);
      if (titled) warnAbout(record.line, 'is used as the header, and the lines above it are skipped as a title');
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
    checkDecoded(next.value, line);
    const declared = SEP_LINE.exec(next.value)?.[1];
    delimiter ??= declared;
    if (line >= (headerLine ?? 1) && declared === undefined && !TYPE_LINE.test(next.value) && !EMPTY_ROW.test(next.value)) {
      return { firstLine: line, text: next.value, delimiter };
    }
  }
  if (headerLine !== undefined) throw new UsageError(`--header-line ${headerLine} is after the last row of the file`);
  return undefined;
}

/** A comment, a code fence, or the row count that database clients print. */
const NOTE = /^(#\s|#TYPE |```|\(\d+ rows?\b)/;

/**
 * Turns the records below a header into objects of strings. The values of a row depend only on that row and on the header, so that its
 * dedupe key stays the same when other rows are corrected.
 */
class CsvTable {
  readonly #names: readonly string[];
  readonly #width: number;
  readonly #spaces: CsvOptions['spaces'];
  readonly #warned = new Set<string>();
  #previous: readonly string[] | undefined;

  /** Requires a header, or `options.columns`, or both. */
  constructor(
    private readonly header: CsvRecord | undefined,
    private readonly delimiter: string,
    private readonly options: CsvOptions,
  ) {
    this.#names = options.columns ?? columnNames(header!);
    this.#width = this.#names.findLastIndex((name) => name !== '') + 1;
    this.#spaces = options.spaces ?? (header?.cells.slice(1).some((cell) => cell.spaced && hasValue(cell)) ? 'trim' : undefined);
  }

  /** Returns undefined for a record that is not data. */
  toObject(record: CsvRecord): Record<string, string> | undefined {
    if (this.#isPartOfHeader(record)) return undefined;
    this.#checkJoined(record);
    const values = this.#valuesOf(record);
    this.#checkUnnamed(record.line, values);
    if (values.length === 1) this.#checkSingleValue(record);
    this.#checkLength(record);
    this.#previous = values;
    return Object.fromEntries(this.#names.map((name, i) => [name, values[i] ?? ''] as const).filter(([name]) => name !== ''));
  }

  #isPartOfHeader(record: CsvRecord): boolean {
    const { line, cells } = record;
    if (!this.header) return false;
    if ((line === this.header.line + 1 || cells.length === 1) && isRule(record) && !this.#isQuotedValue(record)) return true;
    if (this.#isQuotedValue(record) && !this.header.cells[0]!.quoted) return false;
    // Files that were concatenated repeat their header. Names such as 0 and 1 can also be values, so they prove nothing.
    const isRepeat = this.header.cells.every(({ text }, i) => text.trim() === (cells[i]?.text.trim() ?? '') && !looksLikeData(text));
    if (isRepeat) this.#warnOnce('header', line, 'repeats the header, and is skipped');
    return isRepeat;
  }

  /** In a file that does not quote its values, two stray quotes would join all values and rows between them. */
  #checkJoined({ line, cells, text }: CsvRecord): void {
    const { delimiter } = this;
    if (this.options.format !== undefined || !OFTEN_UNQUOTED.includes(delimiter)) return;
    if (!cells.some((cell) => cell.text.includes(delimiter) || /[\r\n]/.test(cell.text))) return;
    const isWholeRow = (values: string[]): boolean => values.length >= this.#width && !values.slice(this.#names.length).some(Boolean);
    if (!text.split(/[\r\n]+/).every((written) => isWholeRow(written.split(delimiter)))) return;
    const advice = `${unquotedAdvice(delimiter)}. If they enclose one value, pass --format csv`;
    throw new LineError(line, `has quotes that join several values or rows, although each line is a whole row without them. ${advice}`);
  }

  #valuesOf({ line, cells }: CsvRecord): string[] {
    const isTyped = cells[1]?.spaced && cells.every((cell, i) => i === 0 || cell.spaced || cell.text === '');
    const spaces = this.#spaces ?? (isTyped ? 'trim' : undefined);
    if (spaces === undefined && cells.some(({ text, quoted }) => !quoted && text !== text.trim())) {
      this.#warnOnce('spaces', line, 'has spaces around a value, which are kept. Pass --spaces trim or --spaces keep');
    }
    if (!this.options.allRows && cells.some(({ text, quoted }) => !quoted && text === '\\N')) {
      const advice = 'Replace it, or export with FORMAT csv from PostgreSQL. To keep it as a string, pass --all-rows';
      throw new LineError(line, `has \\N, which is how databases write NULL. ${advice}`);
    }
    return cells.map(({ text, quoted }) => (spaces === 'trim' && !quoted ? text.trim() : text));
  }

  /** A column needs a name only if it has a value. The exception is the first column, in which pandas and R write row numbers. */
  #checkUnnamed(line: number, values: readonly string[]): void {
    const { columns } = this.options;
    const column = values.findIndex((value, i) => i >= (columns?.length ?? 1) && !this.#names[i] && value.trim() !== '');
    if (column >= 0) {
      const advice = [
        'Put a value in quotes if it contains the delimiter',
        columns ? 'Otherwise, add a name to --columns' : renameAdvice(this.header!.line),
        this.#width === 1 ? ONE_COLUMN_ADVICE : 'If the delimiter is wrong, pass --delimiter',
      ];
      throw new LineError(line, `has a value in column ${column + 1}, which has no name. ${advice.join('. ')}`);
    }
    if (columns || this.#names[0] !== '') return;
    const rowNumbers = this.#previous ? [String(Number(this.#previous[0]) + 1)] : ['0', '1'];
    const index = values[0]!.trim();
    if (['', ...rowNumbers].includes(index)) return;
    const advice = renameAdvice(this.header!.line);
    // The row numbers of a table that was filtered or sorted are not consecutive.
    if (!/^\d*$/.test(index)) throw new LineError(line, `has ${quote(index)} in the first column, which has no name. ${advice}`);
    this.#warnOnce('index', line, `${quote(index)} is left out, because the first column has no name. ${advice}`);
  }

  /** A row with a single value can be something other than data. */
  #checkSingleValue(record: CsvRecord): void {
    if (this.#isQuotedValue(record)) return;
    const { line, cells } = record;
    const value = cells[0]!.text.trim();
    const advice = this.#width > 1 ? 'If it is a row with one value, add a delimiter after it' : 'If it is a value, put it in quotes';
    const other = this.#width > 1 && DELIMITERS.find((delimiter) => value.split(delimiter).length >= this.#width);
    if (other) throw new LineError(line, `seems to have ${quote(other)} as its delimiter. Correct it, or pass --delimiter. ${advice}`);
    const standsOut = looksLikeData(this.#previous?.[0] ?? '') && value.includes(' ') && !looksLikeData(value);
    const problem = `${quote(value)} looks like a note, not a row. Remove it. ${advice}`;
    if (NOTE.test(value) || (standsOut && this.#width > 1)) throw new LineError(line, problem);
    // A valid single column can look the same, such as one of postal codes from several countries.
    if (standsOut) this.#warnOnce('note', line, problem);
  }

  /** In a single column, only quotes can mark a line as data. */
  #isQuotedValue({ cells }: CsvRecord): boolean {
    return this.#width === 1 && cells[0]!.quoted;
  }

  /** Some exports omit the empty cells at the end of a row. If only the last row is short, the download may have been interrupted. */
  #checkLength({ line, cells, hasLineBreak }: CsvRecord): void {
    const usual = Math.min(this.#names.length, this.#previous?.length ?? this.#width);
    if (!hasLineBreak && cells.length < usual && !this.#warned.has('short')) {
      const advice = 'If the row is complete, add a line break after it';
      throw new LineError(
        line,
        `seems to be cut off, because it has only ${cells.length} of ${usual} columns and no line break. ${advice}`,
      );
    }
    if (cells.length >= this.#width) return;
    this.#warnOnce('short', line, `has only ${cells.length} of ${this.#width} columns. Missing values are read as empty strings`);
  }

  #warnOnce(kind: string, line: number, problem: string): void {
    if (!this.#warned.has(kind)) warnAbout(line, problem);
    this.#warned.add(kind);
  }
}

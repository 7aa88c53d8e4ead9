import { LineError, MAX_ROW_LENGTH } from './text-lines.js';

/** A value such as `"Big" screen`, in which the quotes are part of the text. */
const STARTS_WITH_QUOTATION = /^"[^"]*[^"\\]"\s*[^"\s][^"]*$/;
/** Exports write `="007"` to stop Excel from reading a string as a number. */
const EXCEL_STRING = /^="([^"]*)"$/;

export interface Cell {
  readonly text: string;
  readonly quoted: boolean;
  /** Whether a space follows the delimiter before the cell. */
  readonly spaced: boolean;
}

export interface CsvRecord {
  readonly line: number;
  readonly cells: readonly Cell[];
  /** Only the last record of a file can lack a line break. */
  readonly hasLineBreak: boolean;
  readonly followsEmptyRow: boolean;
}

/**
 * Splits lines into records as RFC 4180 describes. It also accepts spaces around a quoted value, and quotes inside an unquoted value.
 * Any other stray quote is an error, because it usually means that a closing quote is missing and that several rows have merged.
 */
export class CsvParser {
  #cells: Cell[] = [];
  /** The quoted cell whose closing quote has not been read yet. */
  #open: { text: string; spaced: boolean } | undefined;
  #length = 0;
  #startLine: number;
  #wasEmpty = false;

  constructor(
    private readonly delimiter: string,
    private nextLine: number,
  ) {
    this.#startLine = nextLine;
  }

  /** Reads a line with its line break. Returns the record that the line completes, unless that record is blank. */
  read(line: string): CsvRecord | undefined {
    this.nextLine++;
    this.#length += line.length;
    if (this.#length > MAX_ROW_LENGTH)
      throw new LineError(this.#startLine, 'starts a row of more than 8 MiB. A closing quote may be missing');
    const end = line.length - (line.endsWith('\r\n') ? 2 : line.endsWith('\n') || line.endsWith('\r') ? 1 : 0);
    for (let at = 0; at <= end; at++) {
      at = this.#open ? this.#readQuoted(line, at, end) : this.#readCell(line, at, end);
      if (this.#open) return undefined;
    }
    const record = { line: this.#startLine, cells: this.#cells, hasLineBreak: end < line.length, followsEmptyRow: this.#wasEmpty };
    this.#cells = [];
    this.#length = 0;
    this.#startLine = this.nextLine;
    this.#wasEmpty = !record.cells.some(hasValue);
    return this.#wasEmpty ? undefined : record;
  }

  finish(): void {
    if (this.#open) throw new LineError(this.#startLine, 'has a quote that is never closed');
  }

  /** Returns the position of the delimiter or line break after the cell. */
  #readCell(line: string, start: number, end: number): number {
    const stop = this.#nextDelimiter(line, start, end);
    const text = line.slice(start, stop);
    const content = text.trimStart();
    const spaced = text.startsWith(' ');
    if (content.startsWith('"') && !STARTS_WITH_QUOTATION.test(content)) {
      this.#open = { text: '', spaced };
      return this.#readQuoted(line, stop - content.length + 1, end);
    }
    const excelString = EXCEL_STRING.exec(content)?.[1];
    this.#cells.push({ text: excelString ?? text, quoted: excelString !== undefined, spaced });
    return stop;
  }

  #readQuoted(line: string, start: number, end: number): number {
    const open = this.#open!;
    let quote = line.indexOf('"', start);
    while (quote >= 0 && line[quote + 1] === '"') quote = line.indexOf('"', quote + 2);
    open.text += line.slice(start, quote < 0 ? undefined : quote).replaceAll('""', '"');
    if (quote < 0) return end;
    const stop = this.#nextDelimiter(line, quote + 1, end);
    if (line.slice(quote + 1, stop).trim() !== '') {
      const advice = 'Put the whole value in quotes, and write a quote inside it as "". If that text is the next column, pass --delimiter';
      throw new LineError(this.#startLine, `has text after a closing quote. ${advice}`);
    }
    this.#cells.push({ text: open.text, quoted: true, spaced: open.spaced });
    this.#open = undefined;
    return stop;
  }

  #nextDelimiter(line: string, start: number, end: number): number {
    const position = line.indexOf(this.delimiter, start);
    return position < 0 ? end : position;
  }
}

export function hasValue(cell: Cell): boolean {
  return cell.text.trim() !== '';
}

/** Returns the number of columns, without the empty ones that spreadsheets add at the end. */
export function widthOf({ cells }: CsvRecord): number {
  return cells.findLastIndex(hasValue) + 1;
}

export function trimmedValues({ cells }: CsvRecord): string[] {
  return cells.map(({ text }) => text.trim());
}

/** Returns the records of the first lines of a file, up to the first syntax error. */
export function sampleRecords(lines: readonly string[], delimiter: string, firstLine: number): CsvRecord[] {
  const parser = new CsvParser(delimiter, firstLine);
  const records: CsvRecord[] = [];
  try {
    for (const line of lines) {
      const record = parser.read(line);
      if (record) records.push(record);
    }
  } catch (error) {
    // The delimiter may be the wrong one. If it is right, the error recurs when the rows are read.
    if (!(error instanceof LineError)) throw error;
  }
  return records;
}

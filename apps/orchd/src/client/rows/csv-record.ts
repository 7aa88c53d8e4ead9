/** Makes every line a single value, because a line that contains NUL is rejected before it is parsed. */
export const NO_DELIMITER = '\0';

/** Databases and scripts write these delimiters without quoting any value, but spreadsheets do quote. */
export const OFTEN_UNQUOTED: readonly string[] = ['\t', '|'];

export interface Dialect {
  readonly delimiter: string;
  /** Whether a quote is an ordinary character, so that every line is one record. */
  readonly quotesAreText?: boolean;
}

export interface Cell {
  readonly text: string;
  readonly quoted: boolean;
  /** Whether a space follows the delimiter before the cell. */
  readonly spaced: boolean;
}

export interface CsvRecord {
  readonly line: number;
  readonly cells: readonly Cell[];
  /** The record as it was written, without its final line break. */
  readonly text: string;
  /** Only the last record of a file can lack a line break. */
  readonly hasLineBreak: boolean;
  readonly followsEmptyRow: boolean;
}

export function unquotedAdvice(delimiter: string): string {
  return `If quotes are ordinary text in this file, pass --format tsv${delimiter === '\t' ? '' : ` --delimiter "${delimiter}"`}`;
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

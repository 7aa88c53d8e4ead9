/** Makes every line a single value, because a line that contains NUL is rejected before it is parsed. */
export const NO_DELIMITER = '\0';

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

import { kindOf, looksLikeData } from './csv-header.js';
import { trimmedValues, type CsvRecord } from './csv-record.js';
import { LineError, type Row } from './text-lines.js';

/** A single row does not show what the rows of a table have in common. */
export const MIN_TABLE_ROWS = 2;
/** Totals without a known label are only suspected among this many rows at the end of a file. */
const LAST_ROWS = 20;
const LABEL =
  /(^|\s)(sub-?)?totals?\s?:?$|^(totals? (for|of|amount|due|paid)\b.*|totals?\s?[:(].*|total g[eé]n[eé]ral|sum|summe|gesamt(summe)?|totaal|total[et]|итого|合[計计]):?$/i;
const AMOUNT = /^[-(]?(\p{Sc}|[A-Z]{3} )? ?-?(?!0\d)\d[\d\s.,']*(\p{Sc}|%|[A-Z]{3})?\)?$/u;
const CODE = /^(?=.*\d)\S*$/;

export interface TableRow extends Row {
  readonly record: CsvRecord;
}

export function footerError(line: number, kind = 'a row of totals'): LineError {
  const advice = 'Remove it, and any later lines that are not rows of the table. If they are all ordinary rows, pass --all-rows';
  return new LineError(line, `looks like ${kind}. ${advice}`);
}

/**
 * Passes rows on, and throws at a row of totals. Such a row has a label such as "Total", or it is one of the last rows and has an amount, a
 * gap that no earlier row has, and no id in front. A row of the second kind is held back until later rows show that the table continues.
 */
export async function* untilTotals(rows: AsyncIterable<TableRow>, fromLine: number): AsyncGenerator<TableRow, void> {
  /** The columns in which every row so far has a value. */
  let filled: number[] | undefined;
  let count = 0;
  const held: { row: TableRow; gaps: number[] }[] = [];
  try {
    for await (const row of rows) {
      const values = trimmedValues(row.record);
      const isWanted = row.line >= fromLine;
      if (isWanted && LABEL.test(values.find(Boolean)!)) throw footerError(row.line);
      filled ??= [...values.keys()];
      const gaps = filled.filter((column) => !values[column]);
      const isSuspect = count++ >= MIN_TABLE_ROWS && isWanted && gaps.length > 0 && values.some(isAmount) && !isId(values[filled[0]!]);
      filled = filled.filter((column) => values[column]);
      if (held.length > 0 && values.some(isAmount)) {
        for (const earlier of held) if (earlier.gaps.every((column) => values[column])) earlier.gaps = [];
      }
      held.push({ row, gaps: isSuspect ? gaps : [] });
      while (held[0]?.gaps.length === 0 || held.length > LAST_ROWS) yield held.shift()!.row;
    }
  } catch (error) {
    // A note below the totals is often an error itself, but the totals come first.
    if (held.length === 0 || !(error instanceof LineError)) throw error;
  }
  if (held[0]) throw footerError(held[0].row.line);
}

function isAmount(value: string): boolean {
  return AMOUNT.test(value) && kindOf(value) !== 'date';
}

function isId(value = ''): boolean {
  return CODE.test(value) || looksLikeData(value);
}

import { isRule, kindOf, looksLikeData, tableBelowTitle } from './csv-header.js';
import { hasValue, trimmedValues, widthOf, type CsvRecord } from './csv-record.js';
import { footerError } from './csv-totals.js';

/** The table below the title of a report. */
export interface TitledTable {
  readonly header: CsvRecord;
  /** For each column, the kind of data that both of the first two rows have in it, if any. */
  readonly kinds: readonly (string | undefined)[];
}

const MENTIONS_TOTAL = /\b((sub)?totals?|sum)\b/i;

/** Returns the table below a title, if its header is certain. It only applies to files that `checkHeader` would reject. */
export function findTitledTable(sample: readonly CsvRecord[]): TitledTable | undefined {
  const records = sample.filter((record, i) => i === 0 || !isRule(record));
  if (!records[0] || !tableBelowTitle(records[0], records.slice(1))) return undefined;
  const counts = records.map(({ cells }) => cells.filter(hasValue).length);
  for (const [i, header] of records.slice(0, -2).entries()) {
    // Details are pairs of a label and a value. Several wider rows are a table whose header was not recognized.
    if (counts.slice(0, i).filter((count) => count > 2).length > 1) break;
    const names = trimmedValues(header).slice(0, widthOf(header));
    if (counts[i]! <= Math.max(1, ...counts.slice(0, i)) || names.some((name) => looksLikeData(name) || name.endsWith(':'))) continue;
    // A subtitle can have several values. Any other row of words may start a table, whose rows must not be skipped.
    if (counts[i + 1]! > names.length) continue;
    const table = titledTable(records.slice(i));
    const mayBeDetails = names.length === 2 && Math.max(...counts) > 2;
    const mayBeOneColumn = header.cells[1]!.spaced && !header.followsEmptyRow;
    return i > 0 && !names.includes('', 1) && !mayBeDetails && !mayBeOneColumn ? table : undefined;
  }
  return undefined;
}

/** Describes the table whose header is the first record. Returns undefined if no column starts with data. */
export function titledTable([header, ...below]: readonly CsvRecord[]): TitledTable | undefined {
  const [first, second] = below
    .filter((record) => !isRule(record))
    .slice(0, 2)
    .map((row) => trimmedValues(row).map(kindOf));
  if (!header || !first || !second) return undefined;
  const names = trimmedValues(header).slice(0, widthOf(header));
  const kinds = names.map((name, column) => (name !== '' && first[column] === second[column] ? first[column] : undefined));
  return kinds.some(Boolean) ? { header, kinds } : undefined;
}

/** Throws at a row of totals or at the start of a second table, because reports often have them below their rows. */
export function rejectFooter({ header, kinds }: TitledTable, record: CsvRecord): void {
  if (isRule(record)) return;
  const values = trimmedValues(record);
  const labels = values.filter((value) => /[\p{L}\d]/u.test(value) && kindOf(value) !== 'number');
  const fits = kinds.flatMap((kind, i) => (kind ? [kindOf(values[i] ?? '') === kind] : []));
  const lacksFirstValue = values[header.cells.findIndex(hasValue)] === '';
  const isTotal =
    labels.length === 0
      ? lacksFirstValue
      : MENTIONS_TOTAL.test(labels[0]!) && (labels.length === 1 || values.slice(0, kinds.length).includes(''));
  const isHeader = !values.some(looksLikeData) && kinds.every((kind, i) => !kind || values[i] !== '');
  if (isTotal) throw footerError(record.line);
  if (isHeader || (record.followsEmptyRow && fits.includes(false))) throw footerError(record.line, 'a second table or a note');
}

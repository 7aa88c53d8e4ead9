import { hasValue, trimmedValues, type CsvRecord } from './csv-record.js';
import { LineError, quote, warnAbout } from './text-lines.js';

const KINDS = {
  email: /^([^\s@]+@[^\s@.]+\.\S+|[^<]*<[^\s@]+@\S+>)$/,
  url: /^[a-z]+:\/\/\S+$/i,
  uuid: /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i,
  date: /^\d{1,4}([-/.])\d\d?\1\d[-+\d\s.:TZ]*$/,
  // This also covers amounts, times and phone numbers.
  number: /^[-+($€£]*\d[-+\d\s.,:/()%€]*$/,
};
/** Database clients and Markdown draw such a line below the header. */
const RULE = /^(?=.*---)[-+:| ]+$/;
/** Pivot tables name their columns after years or months, and pandas names a single column 0. */
const NUMERIC_NAME = /^(0|(19|20)\d\d(-\d\d)?)$/;
const FILE_EXTENSION = /\.[a-z]{2,4}$/;

export const ONE_COLUMN_ADVICE = 'If each line is one value, pass --delimiter none';

export function looksLikeData(value: string): boolean {
  return kindOf(value) !== undefined;
}

export function kindOf(value: string): string | undefined {
  return Object.entries(KINDS).find(([, pattern]) => pattern.test(value))?.[0];
}

export function isRule({ cells }: CsvRecord): boolean {
  return RULE.test(cells.map(({ text }) => text).join(''));
}

/**
 * Checks that the first record is a header, because CSV does not mark one. It throws if the record is almost certainly a title or data.
 * It only warns if valid files can look the same.
 *
 * @param sample the first records after it
 */
export function checkHeader(header: CsvRecord, sample: readonly CsvRecord[]): void {
  const below = sample.filter((record) => !isRule(record));
  rejectTitle(header, below);
  checkForData(header, below[0]);
  checkForSecondHeader(header, below);
}

/** Returns the names of the columns. A column without a name has an empty string. */
export function columnNames(header: CsvRecord): string[] {
  const names = trimmedValues(header);
  const repeated = repeatedName(names);
  if (repeated === undefined) return names;
  throw new LineError(header.line, `the header has two columns with the name ${quote(repeated)}. ${renameAdvice(header.line)}`);
}

export function repeatedName(names: readonly string[]): string | undefined {
  const seen = new Set<string>();
  for (const name of names) {
    if (name !== '' && seen.has(name)) return name;
    seen.add(name);
  }
  return undefined;
}

export function renameAdvice(headerLine: number): string {
  return `Edit the header, or replace it with --header-line ${headerLine} --columns and a list of names`;
}

/** A title or the details of an export have fewer values than the table below them. */
export function tableBelowTitle(header: CsvRecord, below: readonly CsvRecord[]): CsvRecord | undefined {
  const names = header.cells.filter(hasValue).length;
  const indexColumns = hasValue(header.cells[0]!) ? 0 : 1;
  const isWider = ({ cells }: CsvRecord): boolean => cells.slice(indexColumns).filter(hasValue).length > names;
  const table = below.find(
    (record, i) => isWider(record) && i + 1 < below.length && isWider(below[i + 1]!) && !looksLikeData(trimmedValues(record)[0]!),
  );
  return table && !trimmedValues(table).some((value) => KINDS.email.test(value)) ? table : undefined;
}

function rejectTitle(header: CsvRecord, below: readonly CsvRecord[]): void {
  const table = tableBelowTitle(header, below);
  if (!table) return;
  const advice = [
    `If line ${table.line} is the header, pass --header-line ${table.line}, which skips everything above it`,
    header.cells.filter(hasValue).length === 1
      ? `${ONE_COLUMN_ADVICE}, and also the line of the header if there is a title`
      : 'Otherwise, name every column, and quote the values that contain the delimiter',
  ];
  throw new LineError(header.line, `looks like a title, because line ${table.line} has more columns. ${advice.join('. ')}`);
}

function checkForData(header: CsvRecord, next: CsvRecord | undefined): void {
  const names = trimmedValues(header);
  // pandas numbers the columns that have no name.
  if (names[0] === '' && names[1] === '0') return;
  const values = next ? trimmedValues(next) : [];
  const data = names.filter(looksLikeData);
  const isValue = (name: string, column: number): boolean => {
    const kind = kindOf(name);
    const value = values[column];
    if (kind === undefined) return isSameSeries(name, value);
    if (NUMERIC_NAME.test(name) || (value && kindOf(value) !== kind)) return false;
    // Several numbers after a word can be the header of a pivot table.
    return kind !== 'number' || column === 0 || data.length === 1;
  };
  const problem = (value: string): string =>
    `${quote(value)} looks like a value, not a column name. If the file has no header, pass --columns and a list of names. ` +
    `Otherwise, pass the line of the header, such as --header-line ${header.line}`;
  const certain = names.find(isValue);
  if (certain !== undefined) throw new LineError(header.line, problem(certain));
  const likely = data[0] ?? names.find((name, i) => name !== '' && patternOf(name) === patternOf(values[i] ?? ''));
  if (likely !== undefined) warnAbout(header.line, problem(likely));
}

/** Whether two values are codes such as `SKU-001` and `SKU-002`. */
function isSameSeries(name: string, value = ''): boolean {
  return name !== value && /\d\d/.test(name) && withoutNumbers(name) === withoutNumbers(value);
}

/** Returns what similar values have in common: the extension of a file or domain name, or the layout of a code such as `AB-12`. */
function patternOf(value: string): string {
  return FILE_EXTENSION.exec(value)?.[0] ?? (/\d/.test(value) ? withoutNumbers(value).replaceAll(/[A-Z]+/g, 'A') : value);
}

function withoutNumbers(value: string): string {
  return value.replaceAll(/\d+/g, '0');
}

/**
 * Finds a header below a title of the same width, or a row of units. One sign is a row of words above a column that has only data. The other
 * is an empty line below a title.
 */
function checkForSecondHeader(header: CsvRecord, below: readonly CsvRecord[]): void {
  const [words, ...rows] = below.map(trimmedValues);
  if (!words || rows.length === 0 || words.some(looksLikeData)) return;
  const { line } = below[0]!;
  const standsOut = words.some((word, i) => word !== '' && rows.every((row) => looksLikeData(row[i] ?? '')));
  const isSetApart = line > header.line + 1 && below[1]!.line === line + 1 && header.cells.filter(hasValue).length === 1;
  const problem = `looks like a second header. If it is the real one, pass --header-line ${line}. If it is a note, remove it`;
  if (standsOut && isSetApart) throw new LineError(line, problem);
  if (standsOut || isSetApart) warnAbout(line, problem);
}

import { looksLikeData, ONE_COLUMN_ADVICE } from './csv-header.js';
import { sampleRecords } from './csv-parser.js';
import { trimmedValues, widthOf, type CsvRecord } from './csv-record.js';
import { LineError, warnAbout } from './text-lines.js';

export const DELIMITERS: readonly string[] = [',', ';', '\t', '|'];

/** What the first lines of a file look like if they are split at one delimiter. */
interface Reading {
  readonly delimiter: string;
  readonly columns: number;
  /** The share of the rows that have as many columns as the header. */
  readonly fitting: number;
  /** The share of the rows that contain the delimiter. */
  readonly share: number;
  /** Whether a row has the delimiter only after its first value. */
  readonly trailing: boolean;
}

interface Clues {
  readonly extension: string;
  /** The number of columns, if the file has no header. */
  readonly columns: number | undefined;
}

/** Chooses the delimiter that splits the header and the rows below it alike. Throws a `LineError` if two are equally likely. */
export function detectDelimiter(lines: readonly string[], firstLine: number, { extension, columns }: Clues): string {
  const expected = extension === '.tsv' ? '\t' : ',';
  const readings = DELIMITERS.map((delimiter) => readingOf(lines, firstLine, delimiter, columns));
  const candidates = readings.filter((reading) => reading.columns > 1).sort((a, b) => b.fitting - a.fitting || b.columns - a.columns);
  const [best] = candidates;
  if (expected === '\t' && (!best?.fitting || candidates.some(({ delimiter }) => delimiter === '\t'))) return expected;
  if (!best || (best.fitting === 0 && best.share < 0.5)) {
    // The first line may be a title. Splitting the rows below it exposes that, whereas whole lines would pass as values.
    const [commonest] = readings.filter(({ share, trailing }) => share >= 0.5 || trailing).sort((a, b) => b.share - a.share);
    if (commonest || !best) return commonest?.delimiter ?? expected;
  }
  const rivals = candidates.filter(({ fitting }) => fitting === best.fitting);
  const tied = rivals.filter((rival) => rival.columns === best.columns).map(({ delimiter }) => delimiter);
  // Excel saves .csv files with commas or semicolons, so the extension does not decide between those two.
  const isSettledByExtension = extension === '.csv' && tied.includes(',') && !tied.includes(';');
  if (tied.length > 1 && !isSettledByExtension) {
    throw new LineError(firstLine, `the delimiter could be ${tied.map((text) => JSON.stringify(text)).join(' or ')}. Pass --delimiter`);
  }
  if (best.delimiter !== expected && (expected === '\t' || rivals.some(({ delimiter }) => delimiter === expected))) {
    const [chosen, other] = [best.delimiter, expected].map((text) => JSON.stringify(text));
    warnAbout(firstLine, `the columns are split at ${chosen} instead of ${other}. If that is wrong, pass --delimiter`);
  }
  return best.delimiter;
}

/** Throws if a single column seems to hold a whole table, because each line is in quotes or the delimiter is an unusual one. */
export function checkSingleColumn(header: CsvRecord, below: readonly CsvRecord[]): void {
  if (widthOf(header) > 1 || below.length === 0) return;
  const hidden = [...DELIMITERS, ':', '~', '^', ' '].find((delimiter) => {
    const [names, ...rows] = [header, ...below].map((record) => trimmedValues(record)[0]!.split(delimiter));
    const isRegular = names!.length > 1 && rows.every((row) => row.length === names!.length);
    return isRegular && (delimiter !== ' ' || rows[0]!.some(looksLikeData));
  });
  if (hidden === undefined) return;
  const remedy = header.cells[0]!.quoted ? 'remove the quotes around each line' : `pass --delimiter "${hidden}"`;
  throw new LineError(header.line, `seems to have several columns in one value. If it does, ${remedy}. ${ONE_COLUMN_ADVICE}`);
}

function readingOf(lines: readonly string[], firstLine: number, delimiter: string, knownColumns: number | undefined): Reading {
  const rows = sampleRecords(lines, { delimiter }, firstLine);
  const header = knownColumns === undefined ? rows.shift() : undefined;
  const split = rows.filter(({ cells }) => cells.length > 1);
  const width = header ? widthOf(header) : (knownColumns ?? 0);
  const total = Math.max(rows.length, 1);
  return {
    delimiter,
    columns: header?.cells.length ?? (split.length > 0 ? width : 0),
    fitting: rows.filter((row) => row.cells.length >= width && widthOf(row) <= width).length / total,
    share: split.length / total,
    trailing: split.some((row) => widthOf(row) === 1),
  };
}

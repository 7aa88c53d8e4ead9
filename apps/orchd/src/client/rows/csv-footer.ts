import { looksLikeData } from './csv-header.js';
import { MIN_TABLE_ROWS } from './csv-totals.js';
import { warnAbout } from './text-lines.js';

/**
 * Finds notes and totals below a table by their shape, so their language does not matter. A footer starts at a row that has fewer values
 * than any row of the table, and lacks data in a column where they all have it. An ordinary last row can look the same, so this only warns.
 */
export class FooterDetector {
  #tableRows = 0;
  #fewestValues = Infinity;
  /** The columns in which every row of the table has data, such as a number or a date. */
  #dataColumns: readonly number[] | undefined;
  #footer: { readonly line: number; rows: number } | undefined;

  add(line: number, values: readonly string[]): void {
    const count = values.filter((value) => value.trim() !== '').length;
    const expected = this.#dataColumns ?? [...values.keys()];
    const dataColumns = expected.filter((column) => looksLikeData(values[column]?.trim() ?? ''));
    const isSparse = count < this.#fewestValues;
    const lacksData = dataColumns.length < expected.length;
    if (this.#footer && (isSparse || lacksData)) {
      this.#footer.rows++;
    } else if (isSparse && lacksData && this.#tableRows >= MIN_TABLE_ROWS) {
      this.#footer = { line, rows: 1 };
    } else {
      // The table continues. Its shape ignores the rows that resembled a footer, so that a subtotal does not hide the final total.
      this.#footer = undefined;
      this.#tableRows++;
      this.#fewestValues = Math.min(this.#fewestValues, count);
      this.#dataColumns = dataColumns;
    }
  }

  /** Warns if the last rows look like a footer. */
  finish(): void {
    if (!this.#footer) return;
    const { line, rows } = this.#footer;
    const outcome = rows === 1 ? 'It becomes a job like any other row' : `The ${rows} rows from this line on become jobs like any others`;
    warnAbout(line, `may be a note or a row of totals, because it lacks values that the rows above it have. ${outcome}`);
  }
}

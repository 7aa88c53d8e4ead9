import type pg from 'pg';
import { parserOf } from './client.js';

/** The columns of a prepared statement. The server fails the statement rather than change them. */
export interface RowShape {
  readonly names: readonly string[];
  readonly parsers: readonly ((text: string) => unknown)[];
  /** Rows are copied from this one, so that they share its layout. */
  readonly emptyRow: Readonly<Record<string, null>>;
}

export function shapeOf(fields: readonly pg.FieldDef[]): RowShape {
  const names = fields.map(({ name }) => name);
  const emptyRow = { ...Object.fromEntries(names.map((name) => [name, null])) };
  return { names, parsers: fields.map(({ dataTypeID }) => parserOf(dataTypeID)), emptyRow };
}

/** Runs a statement that `pg` has already prepared on this connection. Unlike `pg`, it does not ask the server to describe the rows again. */
export function runPrepared<R>(client: pg.Client, name: string, shape: RowShape, values: readonly unknown[]): Promise<R[]> {
  return new Promise((resolve, reject) => {
    const callback = (error: Error | null, rows: unknown[]): void => (error ? reject(error) : resolve(rows as R[]));
    client.query(new PreparedCall(name, shape, values.map(parameterText), callback));
  });
}

/** The client calls the `handle` methods with the server's messages. It also replaces `callback`, to enforce its timeout. */
class PreparedCall implements pg.Submittable {
  readonly #rows: unknown[] = [];

  constructor(
    private readonly statement: string,
    private readonly shape: RowShape,
    private readonly parameters: (string | null)[],
    public callback: (error: Error | null, rows: unknown[]) => void,
  ) {}

  submit(connection: pg.Connection): void {
    connection.stream.cork();
    connection.bind({ statement: this.statement, values: this.parameters }, true);
    connection.execute({}, true);
    connection.sync();
    connection.stream.uncork();
  }

  handleDataRow({ fields }: { fields: readonly (string | null)[] }): void {
    const { names, parsers, emptyRow } = this.shape;
    const row: Record<string, unknown> = { ...emptyRow };
    for (let i = 0; i < fields.length; i++) if (fields[i] !== null) row[names[i]!] = parsers[i]!(fields[i]!);
    this.#rows.push(row);
  }

  handleCommandComplete(): void {
    // The commit can still fail, so only ReadyForQuery finishes the call.
  }

  handleError(error: Error): void {
    this.callback(error, []);
  }

  handleReadyForQuery(): void {
    this.callback(null, this.#rows);
  }
}

/** Statements take strings, numbers, booleans, null and arrays of them. */
function parameterText(value: unknown): string | null {
  if (Array.isArray(value)) return `{${value.map(elementText).join()}}`;
  return (value as string | number | boolean | null | undefined)?.toString() ?? null;
}

function elementText(value: unknown): string {
  return typeof value === 'string' ? `"${value.replace(/["\\]/g, '\\$&')}"` : (parameterText(value) ?? 'NULL');
}

import type pg from 'pg';
import { parserOf } from './client.js';
import { parameterText } from './parameter-text.js';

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

type Callback = (error: Error | null, results: unknown[][]) => void;

const NO_COLUMNS = shapeOf([]);

/** Runs a statement that `pg` has already prepared on this connection. Unlike `pg`, it does not ask the server to describe the rows again. */
export function runPrepared<R>(client: pg.Client, query: pg.QueryConfig, shape: RowShape, values: readonly unknown[]): Promise<R[]> {
  const parameters = values.map(parameterText);
  const call = new Call(query.name!, query.text, shape, (connection) => {
    connection.bind({ statement: query.name, values: parameters }, true);
    connection.execute({}, true);
  });
  return new Promise((resolve, reject) => call.send(client, (error, results) => (error ? reject(error) : resolve(results[0] as R[]))));
}

/** Runs statements without values in one round trip, and resolves with the rows of each. */
export async function runScript(client: pg.Client, texts: readonly string[]): Promise<unknown[][]> {
  const results: pg.QueryResult | pg.QueryResult[] = await client.query(texts.join('\n;'));
  return [results].flat().map(({ rows }): unknown[] => rows);
}

/**
 * Runs `text` and the statements around it in one round trip, and resolves with the rows of each. After an error the server skips the rest,
 * so the caller has to roll back.
 */
export function runTogether(
  client: pg.Client,
  before: readonly string[],
  text: string,
  values: readonly unknown[],
  after: readonly string[] = [],
): Promise<unknown[][]> {
  const texts = [...before, text, ...after];
  // Without values, the text may hold several statements, which only a script allows.
  if (values.length === 0) return runScript(client, texts);
  const parameters = values.map(parameterText);
  const call = new Call('', text, NO_COLUMNS, (connection) => {
    for (const [i, next] of texts.entries()) {
      connection.parse({ name: '', text: next, types: [] }, true);
      connection.bind({ values: i === before.length ? parameters : [] }, true);
      connection.describe({ type: 'P' }, true);
      connection.execute({}, true);
    }
  });
  return new Promise((resolve, reject) => call.send(client, (error, results) => (error ? reject(error) : resolve(results))));
}

/**
 * Sends protocol messages in one flush. The client calls the `handle` methods with the server's replies.
 *
 * Tracers read `name` and `text`. The name must be defined even if it is empty, or OpenTelemetry may replace this object with a plain query.
 */
class Call implements pg.Submittable {
  /** The client sets this. */
  callback!: Callback;
  readonly #results: unknown[][] = [];
  #rows: unknown[] = [];

  constructor(
    readonly name: string,
    readonly text: string,
    private shape: RowShape,
    private readonly write: (connection: pg.Connection) => void,
  ) {}

  /** The callback is an argument of `query`, because a tracer wraps that argument to finish its span. The types of `pg` omit this form. */
  send(client: pg.Client, callback: Callback): void {
    (client as unknown as { query(call: Call, callback: Callback): void }).query(this, callback);
  }

  submit(connection: pg.Connection): void {
    connection.stream.cork();
    this.write(connection);
    connection.sync();
    connection.stream.uncork();
  }

  handleRowDescription({ fields }: { fields: readonly pg.FieldDef[] }): void {
    this.shape = shapeOf(fields);
  }

  handleDataRow({ fields }: { fields: readonly (string | null)[] }): void {
    const { names, parsers, emptyRow } = this.shape;
    const row: Record<string, unknown> = { ...emptyRow };
    for (let i = 0; i < fields.length; i++) if (fields[i] !== null) row[names[i]!] = parsers[i]!(fields[i]!);
    this.#rows.push(row);
  }

  handleCommandComplete(): void {
    // The commit can still fail, so only ReadyForQuery finishes the call.
    this.#results.push(this.#rows);
    this.#rows = [];
  }

  handleError(error: Error): void {
    this.callback(error, []);
  }

  handleReadyForQuery(): void {
    this.callback(null, this.#results);
  }
}

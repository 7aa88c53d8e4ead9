import pg from 'pg';
import { OrchdError } from '../../contract/index.js';
import { connectionError, isConnectionLost, isWorthRepeating, sqlState, statementError, unanswered } from './server-errors.js';
import type { Statement } from './sql/statement.js';

/** What a connection is made with, but for the URL. */
export interface ConnectionOptions {
  readonly url: string;
  readonly schema: string;
  readonly connections: number;
  /** For statements that go through many rows: the planner looks for a way each time. */
  readonly plansEachTime?: boolean;
  /** Behind a pooler in transaction mode: nothing may be set or prepared that outlasts a transaction. */
  readonly sharesSessions?: boolean;
}

export type Row = Readonly<Record<string, unknown>>;
export type Run = <R = Row>(statement: Statement, values?: readonly unknown[]) => Promise<R[]>;

const CONNECT_TIMEOUT_MS = 3000;
/** The server gives up first, so that there is an answer: nothing was done. */
const STATEMENT_TIMEOUT_MS = 10_000;
const ANSWER_TIMEOUT_MS = 12_000;
const TRIES = 5;

/**
 * For statements that find few rows by an index, in a table whose size changes faster than the planner learns of it. Other plans would only be
 * mistakes, and planning anew would cost more than most of the statements do.
 */
const FIXED_PLANS = {
  plan_cache_mode: 'force_generic_plan',
  enable_seqscan: 'off',
  enable_bitmapscan: 'off',
  enable_hashjoin: 'off',
  enable_mergejoin: 'off',
};

const SETTINGS = {
  default_transaction_isolation: 'read committed',
  statement_timeout: STATEMENT_TIMEOUT_MS,
  jit: 'off',
  idle_session_timeout: 0,
  // A process that stands still must not hold up others.
  idle_in_transaction_session_timeout: STATEMENT_TIMEOUT_MS,
};

/** Sets them for the session, or where that is shared for the transaction. Its row tells one server from the next. */
function settingsFor({ plansEachTime, sharesSessions: isLocal = false }: ConnectionOptions): string {
  const settings = Object.entries(plansEachTime ? SETTINGS : { ...FIXED_PLANS, ...SETTINGS });
  return `
SELECT pg_postmaster_start_time()::text AS server, ${settings.map(([name, value]) => `set_config('${name}', '${value}', ${isLocal})`).join(', ')},
  CASE current_setting('synchronous_commit') WHEN 'off' THEN set_config('synchronous_commit', 'on', ${isLocal}) END`;
}

/**
 * Epochs go on from the clock, in microseconds: a replica that was promoted may not know the last ones that were given (R3). Others go on counting
 * between the look and the change, by fewer than ROOM: so it moves only when the clock is further ahead than that. All in one transaction, which ends
 * the lock.
 */
const ROOM = 100_000;
const RAISE_TICK = `
SELECT pg_advisory_xact_lock(hashtextextended('orchd.tick', 0));
SELECT setval('orchd.tick', micros) FROM orchd.tick, (SELECT (date_part('epoch', clock_timestamp()) * 1000000)::bigint AS micros) AS clock
WHERE micros > last_value + ${ROOM}`;

const INT8 = 20;
const types = {
  /** 64-bit integers as numbers: instants, epochs and counts are safe ones. */
  getTypeParser: ((oid: number, format?: 'text') =>
    oid === INT8
      ? Number
      : (pg.types.getTypeParser as (oid: number, format?: 'text') => unknown)(oid, format)) as typeof pg.types.getTypeParser,
};

export function clientConfig({ url }: Pick<ConnectionOptions, 'url'>): pg.ClientConfig {
  return {
    connectionString: url,
    application_name: 'orchd',
    connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
    query_timeout: ANSWER_TIMEOUT_MS,
    keepAlive: true,
    types,
  };
}

/** In all statements `orchd.` stands for the schema in use. */
export function inSchema(text: string, schema: string): string {
  return text.replaceAll('orchd.', `${schema}.`);
}

/** A few connections, each for one statement or transaction at a time. Every error that it throws is an {@link OrchdError}. */
export class PostgresConnections {
  readonly #pool: pg.Pool;
  readonly #options: ConnectionOptions;
  readonly #begun = new WeakSet<pg.PoolClient>();
  readonly #prepared = new Map<Statement, pg.QueryConfig>();
  readonly #settings: string;
  /** Behind a pooler, the server on which epochs were raised last. */
  #server: string | null = null;

  constructor(options: ConnectionOptions) {
    this.#options = options;
    this.#settings = settingsFor(options);
    this.#pool = new pg.Pool({ ...clientConfig(options), max: options.connections, allowExitOnIdle: true });
    // An idle connection was lost; the pool has dropped it, and the next call makes another one.
    this.#pool.on('error', () => undefined);
    // One in use was lost: its call fails, and tells it.
    this.#pool.on('connect', (client) => client.on('error', () => undefined));
  }

  /** One statement, which is a transaction of its own. */
  readonly run: Run = (statement, values = []) =>
    this.#options.sharesSessions
      ? this.transaction((run) => run(statement, values))
      : this.#with((client) => this.#send(client, statement, values));

  /** What `work` runs is committed when it resolves, and rolled back when it throws. */
  transaction<T>(work: (run: Run) => Promise<T>): Promise<T> {
    return this.#with(async (client) => {
      try {
        await this.#begin(client).catch((error: unknown) => {
          throw isConnectionLost(error) ? connectionError(error) : error; // a pooler without its server: nothing was sent yet
        });
        const result = await work((statement, values = []) => this.#send(client, statement, values));
        await client.query('COMMIT');
        return result;
      } catch (error) {
        await client.query('ROLLBACK').catch(() => undefined); // a lost connection has done so
        throw error;
      }
    });
  }

  async close(): Promise<void> {
    await this.#pool.end();
  }

  /** A connection to a pooler outlasts a failover, so each transaction looks which server it has got. */
  async #begin(client: pg.PoolClient): Promise<void> {
    if (!this.#options.sharesSessions) return void (await client.query('BEGIN'));
    const results: unknown = await client.query(`BEGIN ISOLATION LEVEL READ COMMITTED; ${this.#settings}`);
    const { server } = (results as pg.QueryResult<{ server: string }>[])[1]!.rows[0]!;
    if (server === this.#server) return;
    await client.query(inSchema(RAISE_TICK, this.#options.schema));
    this.#server = server;
  }

  async #with<T>(work: (client: pg.PoolClient) => Promise<T>): Promise<T> {
    for (let tries = 1; ; tries++) {
      const client = await this.#connect();
      let lost: Error | undefined;
      try {
        return await work(client);
      } catch (error) {
        if (isConnectionLost(error) || (sqlState(error) === '' && !(error instanceof OrchdError))) {
          lost = error as Error;
          throw unanswered(error);
        }
        if (tries === TRIES || !isWorthRepeating(error)) throw statementError(error);
      } finally {
        client.release(lost);
      }
    }
  }

  async #connect(): Promise<pg.PoolClient> {
    let client: pg.PoolClient;
    try {
      client = await this.#pool.connect();
    } catch (error) {
      throw connectionError(error);
    }
    if (this.#options.sharesSessions || this.#begun.has(client)) return client;
    try {
      await client.query(this.#settings);
      await client.query(inSchema(RAISE_TICK, this.#options.schema));
      this.#begun.add(client);
      return client;
    } catch (error) {
      client.release(true);
      throw connectionError(error);
    }
  }

  async #send<R>(client: pg.PoolClient, statement: Statement, values: readonly unknown[]): Promise<R[]> {
    let prepared = this.#prepared.get(statement);
    if (prepared === undefined) {
      prepared = { name: this.#options.sharesSessions ? undefined : statement.name, text: inSchema(statement.text, this.#options.schema) };
      this.#prepared.set(statement, prepared);
    }
    const result: pg.QueryResult | pg.QueryResult[] = await client.query({ ...prepared, values: [...values] });
    return [result].flat().at(-1)!.rows as R[];
  }
}

import type pg from 'pg';
import { OrchdError } from '../../../contract/index.js';
import type { OutageGate } from '../../../outage/outage-gate.js';
import { closeClient, connectClient, responseTimeoutMs } from './client.js';
import { ConnectionPool, type PoolStatus } from './connection-pool.js';
import { setUpOwnSession } from './poolers.js';
import { runPrepared, runScript, runTogether, shapeOf, type RowShape } from './prepared-call.js';
import type { Database } from '../postgres-options.js';
import { connectionError, isIdleTimeout, isNetworkFailure, isOutage, isReadOnly, isRejection, isUnsent } from './server-errors.js';
import { isDenied, isRejectedLogin, isWorthRetrying, statementError } from './server-errors.js';
import { COMMIT_LOCALLY, FREE_PLANS, raiseTick, SESSION_SETTINGS, TRANSACTION_SETTINGS } from './session.sql.js';
import { inSchema, type Lane, type Statement } from './statement.sql.js';
import { missedDeadline, WriteDeadline, type ServerReading } from './write-deadline.js';

export interface ConnectionOptions extends Database {
  readonly connections: number;
  /** Whether a statement is sent together with the `BEGIN` before it. Default: true. */
  readonly pipeline?: boolean;
  /** The connection that has checked the server. If it owns its session, it already has the settings. The pool takes it over. */
  readonly first?: Pick<Connection, 'client' | 'ownsSession'>;
  readonly outage: Pick<OutageGate, 'blockedBy' | 'lost'>;
  /** Called when a statement or a transaction starts. */
  readonly onCall: () => void;
  /** Called when a call in the worker or write lane has succeeded. */
  readonly onWritten: () => void;
}

export type Row = Readonly<Record<string, unknown>>;
export type Run = <R = Row>(statement: Statement, values?: readonly unknown[]) => Promise<R[]>;

interface Connection {
  readonly client: pg.Client;
  /** False if a pooler may share the session, in which case no setting or prepared statement may outlive a transaction. */
  ownsSession: boolean;
  /** The statements that have run in this session, by name. */
  readonly prepared: Map<string, RowShape>;
  hasRaisedTick: boolean;
  /** Whether the current call has sent anything that could commit. Until then, a lost connection means that nothing was done. */
  mayHaveCommitted: boolean;
  /** Whether the current call committed locally, but its wait for the synchronous standby was cancelled. */
  skippedStandby: boolean;
  /** The first error that arrived between two statements. */
  lostBecause?: Error;
  close(): Promise<void>;
}

/** The two forms of a statement. */
interface Queries {
  readonly ownSession: pg.QueryConfig;
  readonly sharedSession: pg.QueryConfig;
}

const MAX_TRIES = 5;
const NO_SERVER = 0;

/** Runs statements and transactions on pooled connections. Every error is an {@link OrchdError} whose code says what happened (R15). */
export class PostgresConnections {
  readonly #pool: ConnectionPool<Connection>;
  readonly #queries = new WeakMap<Statement, Queries>();
  /** Behind a pooler, the server on which the epochs were last raised. */
  #server = NO_SERVER;
  readonly #deadline: WriteDeadline;
  #first: ConnectionOptions['first'];

  constructor(private readonly options: ConnectionOptions) {
    this.#first = options.first;
    this.#pool = new ConnectionPool({ size: options.connections, connect: (onLost) => this.#connect(onLost) });
    this.#deadline = new WriteDeadline(responseTimeoutMs(options.url));
    // Outside the pool, that connection would keep the process alive, and nothing would notice if it broke.
    if (options.first) this.#pool.addConnection();
  }

  /** Runs one statement as a transaction of its own. */
  readonly run: Run = (statement, values = []) => {
    const { lane } = statement;
    return this.#withConnection(lane, (connection) => {
      const needsBegin = !connection.ownsSession || needsTick(connection, lane);
      const isPlannedScan = lane === 'scan' && statement.name === undefined;
      const mayPipeline = this.options.pipeline !== false || statement.isSelfContained;
      // Behind a pooler, `#transactPipelined` already waits for the reply.
      const delaysCommit = connection.ownsSession && statement.mustNotCommitLate;
      if (isPlannedScan || delaysCommit || (needsBegin && !mayPipeline))
        return this.#transact(connection, lane, (run) => run(statement, values));
      if (needsBegin) return this.#transactPipelined(connection, statement, values);
      connection.mayHaveCommitted = lane !== 'read';
      return this.#send(connection, statement, values);
    });
  };

  /** Commits if `work` resolves, and rolls back if it rejects. After a deadlock, `work` is called again. */
  transaction<T>(lane: Lane, work: (run: Run) => Promise<T>): Promise<T> {
    return this.#withConnection(lane, (connection) => this.#transact(connection, lane, work));
  }

  get pool(): PoolStatus {
    return this.#pool;
  }

  closeIdle(): void {
    this.#pool.closeIdle();
  }

  close(): Promise<void> {
    return this.#pool.close();
  }

  async #transact<T>(connection: Connection, lane: Lane, work: (run: Run) => Promise<T>): Promise<T> {
    const { client } = connection;
    try {
      this.#recordTick(connection, lane, await runScript(client, this.#begin(connection, lane)));
      const result = await work((statement, values = []) => this.#send(connection, statement, values));
      await commit(connection, lane, this.options.schema);
      return result;
    } catch (error) {
      await rollBack(connection, error);
      throw error;
    }
  }

  async #transactPipelined<R>(connection: Connection, statement: Statement, values: readonly unknown[], isRepeat = false): Promise<R[]> {
    const { client, ownsSession } = connection;
    const { lane, mayCommitLate, isSelfContained, hasDeadline } = statement;
    const { text } = this.#queriesFor(statement).sharedSession;
    const deadline = hasDeadline && !ownsSession && !isRepeat ? this.#deadline.check() : null;
    // A busy pooler still forwards what it has queued after the client has given up, so without a deadline COMMIT waits for the reply (ADR 0067).
    const commitsAtOnce = ownsSession || lane === 'read' || deadline !== null || mayCommitLate === true || isSelfContained === true;
    // On its own session the statement commits by itself. `orchd migrate` recognizes a session by the schema in its last statement.
    const before = ownsSession ? this.#raiseTickAlone() : this.#begin(connection, lane);
    const after = !commitsAtOnce || ownsSession ? [] : deadline === null ? ['COMMIT'] : [deadline, 'COMMIT'];
    try {
      connection.mayHaveCommitted = commitsAtOnce && lane !== 'read';
      const onReading = this.#deadline.startReading();
      const results = await runTogether(client, before, text, values, after);
      const reading = this.#recordTick(connection, lane, results);
      if (reading) onReading(reading);
      if (!commitsAtOnce) await commit(connection, lane, this.options.schema);
      return results.at(-1 - after.length) as R[];
    } catch (error) {
      this.#deadline.forget();
      await rollBack(connection, error);
      if (!missedDeadline(error)) throw error;
      return this.#transactPipelined(connection, statement, values, true);
    }
  }

  /** Returns the statements that start a transaction. */
  #begin(connection: Connection, lane: Lane): string[] {
    const begin = connection.ownsSession ? ['BEGIN'] : ['BEGIN ISOLATION LEVEL READ COMMITTED', TRANSACTION_SETTINGS];
    if (!needsTick(connection, lane)) return lane === 'scan' ? [...begin, ...FREE_PLANS] : begin;
    if (connection.ownsSession) return [...this.#raiseTickAlone(), ...begin];
    return [...begin, inSchema(raiseTick(this.#server), this.options.schema)];
  }

  #raiseTickAlone(): string[] {
    return ['BEGIN', COMMIT_LOCALLY, inSchema(raiseTick(NO_SERVER), this.options.schema), 'COMMIT'];
  }

  /** Both lists above raise the tick in their third statement. */
  #recordTick(connection: Connection, lane: Lane, [, , raised]: unknown[][]): ServerReading | null {
    if (!needsTick(connection, lane)) return null;
    const [reading] = raised as [ServerReading];
    this.#server = reading.server;
    connection.hasRaisedTick = true;
    return reading;
  }

  async #withConnection<T>(lane: Lane, work: (connection: Connection) => Promise<T>): Promise<T> {
    const { outage, onCall, onWritten, logins, password } = this.options;
    const blockedBy = lane === 'write' ? outage.blockedBy : null;
    if (blockedBy !== null) throw blockedBy;
    onCall();
    try {
      const result = await this.#tryRepeatedly(lane, work);
      if (isWriting(lane)) onWritten();
      return result;
    } catch (error) {
      // The login has worked when the storage opened, so one that can change is probably being rotated.
      const isRotating = (logins !== undefined || typeof password === 'function') && isRejectedLogin(error);
      if (error instanceof OrchdError && (isRotating || isOutage(error))) outage.lost(error);
      throw error;
    }
  }

  async #tryRepeatedly<T>(lane: Lane, work: (connection: Connection) => Promise<T>): Promise<T> {
    for (let tries = 1; ; tries++) {
      const connection = await this.#pool.acquire(lane);
      connection.mayHaveCommitted = false;
      connection.skippedStandby = false;
      let isBroken = false;
      try {
        const result = await work(connection);
        if (!connection.skippedStandby) return result;
        throw new OrchdError('outcome_unknown', 'PostgreSQL committed locally, but the wait for its synchronous standby was cancelled');
      } catch (error) {
        isBroken = !isRejection(error);
        if (tries < MAX_TRIES && isDenied(error) && (await this.#hasOutdatedUser(connection, tries))) this.#pool.renew();
        else this.#throwUnlessRetryable(connection, error, tries);
      } finally {
        this.#pool.release(connection, lane, { isBroken });
      }
    }
  }

  /** A user who was dropped or has lost its privileges keeps its sessions. Reading `session_user` fails in the first case. */
  async #hasOutdatedUser({ client }: Connection, tries: number): Promise<boolean> {
    const { logins } = this.options;
    if (!logins) return false;
    // A function may return another user every time, so it is asked only once for each call.
    return (tries === 1 && (await logins.replaces(client.user!))) || client.query('SELECT session_user').then(() => false, isDenied);
  }

  #throwUnlessRetryable(connection: Connection, error: unknown, tries: number): void {
    // The server has rolled back, usually because the event loop was blocked in the middle of the transaction.
    if ([error, connection.lostBecause].some(isIdleTimeout) && tries < MAX_TRIES) return;
    // The idle connections have probably been cut too, and each would take a timeout to find that out.
    if (isNetworkFailure(error)) this.#pool.closeIdle();
    if (!isRejection(error)) throw connection.mayHaveCommitted && !isUnsent(error) ? statementError(error) : connectionError(error);
    // After a switchover, the old primary may keep running read-only while the address already leads to the new one.
    if (isReadOnly(error)) this.#pool.renew();
    const mayRetry = isReadOnly(error) ? tries === 1 : isWorthRetrying(error) && tries < MAX_TRIES;
    if (!mayRetry) throw statementError(error);
  }

  async #connect(onLost: (connection: Connection) => void): Promise<Connection> {
    const first = this.#first;
    this.#first = undefined;
    const client = first?.client ?? (await connectClient(this.options));
    const connection: Connection = {
      client,
      ownsSession: false,
      prepared: new Map(),
      hasRaisedTick: false,
      mayHaveCommitted: false,
      skippedStandby: false,
      close: () => closeClient(client),
    };
    client.on('error', (error) => {
      connection.lostBecause ??= error;
      onLost(connection);
    });
    // The message may be translated, but the name of the C function is not.
    client.on('notice', ({ routine }) => (connection.skippedStandby ||= routine === 'SyncRepWaitForLSN'));
    try {
      connection.ownsSession = first?.ownsSession ?? (await setUpOwnSession(client, this.options, SESSION_SETTINGS));
    } catch (error) {
      await connection.close();
      throw connectionError(error);
    }
    (client as pg.Client & { unref(): void }).unref();
    return connection;
  }

  #send<R>(connection: Connection, statement: Statement, values: readonly unknown[]): Promise<R[]> {
    const query = this.#queriesFor(statement)[connection.ownsSession ? 'ownSession' : 'sharedSession'];
    const shape = query.name && connection.prepared.get(query.name);
    return shape ? runPrepared(connection.client, query, shape, values) : this.#sendInFull(connection, query, values);
  }

  async #sendInFull<R>({ client, prepared }: Connection, query: pg.QueryConfig, values: readonly unknown[]): Promise<R[]> {
    const results: pg.QueryResult | pg.QueryResult[] = await client.query({ ...query, values: [...values] });
    const { fields, rows } = [results].flat().at(-1)!;
    if (query.name !== undefined) prepared.set(query.name, shapeOf(fields));
    return rows as R[];
  }

  #queriesFor(statement: Statement): Queries {
    let queries = this.#queries.get(statement);
    if (queries === undefined) {
      const text = inSchema(statement.text, this.options.schema);
      queries = { ownSession: { name: statement.name, text }, sharedSession: { text } };
      this.#queries.set(statement, queries);
    }
    return queries;
  }
}

/**
 * Only writes raise the tick, so that reads keep working on a read-only server. A connection to a pooler survives a failover, so each of its
 * transactions checks which server it is on.
 */
function needsTick({ ownsSession, hasRaisedTick }: Connection, lane: Lane): boolean {
  return isWriting(lane) && !(ownsSession && hasRaisedTick);
}

function isWriting(lane: Lane): boolean {
  return lane === 'worker' || lane === 'write';
}

/** `orchd migrate` recognizes an own session by the schema in its last statement. */
function commit(connection: Connection, lane: Lane, schema: string): Promise<unknown> {
  connection.mayHaveCommitted = lane !== 'read';
  return connection.client.query(connection.ownsSession ? `COMMIT -- ${schema}.` : 'COMMIT');
}

/** Unless the server has rejected a statement, the pool closes the connection, which also rolls back. */
async function rollBack(connection: Connection, error: unknown): Promise<void> {
  if (isRejection(error)) await connection.client.query('ROLLBACK').catch(() => connection.close());
}

// `@Transactional()` keeps its transaction in the async context, and every query joins it. A step or a cursor is saved at once, so a
// rollback would lose writes that count as done. Libraries are recognized by their shape, because a thread cannot import them.
import { AsyncResource } from 'node:async_hooks';
import { isMap } from 'node:util/types';
import { fatal, waitCall } from '../handler/context-errors.js';
import { runningStep } from './step-frame.js';

type Members = Readonly<Record<PropertyKey, unknown>>;

/** Libraries keep their transaction at most this far inside their store. */
const LEVELS = 2;
/** An object or a map with more members than this is data. */
const MAX_MEMBERS = 100;
/** Listing the members of a large object takes too long to repeat for every step. */
const largeObjects = new WeakSet<object>();

/** Jest's `--detectOpenHandles` assumes that a resource keeps the process alive, unless its `hasRef` returns false. */
class Probe extends AsyncResource {
  hasRef(): boolean {
    return false;
  }
}

/** Node has no function that lists the stores of all `AsyncLocalStorage` instances, but a new resource keeps them under this key. */
const FRAME = Object.getOwnPropertySymbols(new Probe('orchd.stores')).find(({ description }) => description === 'context_frame');

/** Makes the job dead if the async context holds an open transaction. */
export function assertStepOutsideTransaction(name: string): void {
  if (!isInTransaction()) return;
  const remedy = 'Open the transaction inside the step, for example by moving @Transactional() to a method that the step calls';
  throw transactionError(waitCall('step', name), remedy);
}

/** Makes the job dead if the async context holds an open transaction. */
export function assertSaveOutsideTransaction(): void {
  if (isInTransaction()) throw transactionError('ctx.save', 'Call it after the commit, or pass the transaction in its options');
}

function transactionError(call: string, remedy: string): Error {
  return fatal(
    new Error(
      `${call} was called inside a transaction, whose rollback would lose writes that count as done. ${remedy}. If the transaction has finished, remove it from your AsyncLocalStorage`,
    ),
  );
}

function isInTransaction(): boolean {
  const frame: unknown = FRAME && Reflect.get(new Probe('orchd.stores'), FRAME);
  const step = runningStep();
  if (isMap(frame)) for (const store of frame.values()) if (store !== step && holdsTransaction(store, LEVELS)) return true;
  // typeorm-transactional and Sequelize 6 use cls-hooked by default. Its contexts inherit their values through prototypes.
  const { namespaces } = process as { namespaces?: Record<string, { active: Members | null } | null> };
  for (const name in namespaces) {
    const context = namespaces[name]?.active;
    for (const key in context) if (holdsTransaction(context[key], 0)) return true;
  }
  return false;
}

/** Arrays are not searched, because the connections of a pool belong to other jobs. */
function holdsTransaction(value: unknown, levels: number): boolean {
  try {
    // The transactions of Knex and Postgres.js are functions, but no function is a store.
    if (typeof value === 'function') return ('queryBuilder' in value || 'savepoint' in value) && isOpenTransaction(value as never) === true;
    if (typeof value !== 'object' || value === null || Array.isArray(value) || ArrayBuffer.isView(value)) return false;
    // A transaction that has finished is not searched, because another job may be using its connection.
    const isOpen = value instanceof Map ? undefined : isOpenTransaction(value as Members);
    return isOpen ?? (levels > 0 && membersOf(value as Members).some((member) => holdsTransaction(member, levels - 1)));
  } catch {
    // A getter or a strict proxy can throw for any name.
    return false;
  }
}

/** Getters are not called, because they may load a relation from the database. */
function membersOf(value: Members): unknown[] {
  if (value instanceof Map) return value.size > MAX_MEMBERS ? [] : [...(value as Map<unknown, unknown>).values()];
  if (largeObjects.has(value)) return [];
  if (Object.hasOwn(value, 'parent') && Object.hasOwn(value, 'values') && value.values instanceof Map) return inheritedValues(value);
  const keys = Reflect.ownKeys(value);
  if (keys.length <= MAX_MEMBERS) return keys.map((key): unknown => Object.getOwnPropertyDescriptor(value, key)?.value);
  largeObjects.add(value);
  return [];
}

/** typeorm-transactional gives each nested call a store whose `values` override those of its `parent`. */
function inheritedValues(innermost: Members): unknown[] {
  const values = new Map<unknown, unknown>();
  let store: Members | undefined = innermost;
  for (let depth = 0; store && depth < MAX_MEMBERS; depth++, store = store.parent as Members | undefined)
    for (const [key, value] of (store.values as Map<unknown, unknown>).entries().take(MAX_MEMBERS))
      if (!values.has(key)) values.set(key, value);
  return [...values.values()];
}

/** The members by which libraries are recognized and asked. */
interface LibraryObject {
  readonly [name: string]: unknown;
  readonly queryRunner?: LibraryObject;
  readonly ctx?: LibraryObject;
  readonly isCompleted?: () => boolean;
  readonly getTransactionStatus?: () => string;
  readonly getTransactionContext?: () => unknown;
  readonly inTransaction?: () => boolean;
}

/**
 * Returns undefined for an object that cannot be a transaction. A library is identified by another of its methods before one is called,
 * because an application's own `inTransaction` or `getTransactionStatus` has side effects.
 */
function isOpenTransaction(value: LibraryObject): boolean | undefined {
  // An RPC client or a mock has a method of every name.
  if (value.orchdAsksForThis !== undefined) return false;
  // MikroORM wraps a transaction of Kysely, Knex or MongoDB.
  if (value.getUnitOfWork) return holdsTransaction(value.getTransactionContext?.(), 0);
  // TypeORM
  if (value.getRepository && value.queryRunner) return value.queryRunner.isTransactionActive === true;
  if (value.commitTransaction && value.hasTable) return value.isTransactionActive === true;
  // Knex
  if (value.queryBuilder && value.isTransaction) return !value.isCompleted?.();
  // Kysely
  if (value.selectFrom && value.isTransaction) return !value.isCommitted && !value.isRolledBack;
  // pg
  if (value.escapeLiteral) return value.getTransactionStatus?.() === 'T';
  // MongoDB
  if (value.advanceClusterTime) return value.inTransaction?.() === true;
  // Sequelize
  if (value.prepareEnvironment && value.afterCommit) return !value.finished;
  // pg-promise
  if (value.txIf) return Boolean(value.ctx?.inTransaction) && !value.ctx?.finish;
  // Drizzle, Prisma and Postgres.js do not report that a transaction has finished.
  if ((value.rollback && value.selectDistinct) || (value.savepoint && value.unsafe)) return true;
  return value.$queryRawUnsafe ? !value.$connect : undefined;
}

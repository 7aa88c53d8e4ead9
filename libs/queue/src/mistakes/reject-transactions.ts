import { InvalidArgumentError, type TransactionOption } from '@orchd/storage/core';

type AsyncMethod = (...args: never[]) => Promise<unknown>;
type AsyncMethodName<T> = { [Name in keyof T]: T[Name] extends AsyncMethod ? Name : never }[keyof T] & string;

/**
 * Makes methods that cannot join a transaction reject `{ transaction }` in any argument, including one that they do not declare. A warning
 * would not be enough, because the change would survive a rollback.
 */
export function rejectTransactions<T>(prototype: T, names: readonly AsyncMethodName<T>[]): void {
  for (const name of names) {
    const apply = (method: AsyncMethod, self: T, args: (TransactionOption | undefined)[]): unknown =>
      args.some((argument) => argument?.transaction != null)
        ? Promise.reject(new InvalidArgumentError('transaction', `is not an option of ${name}. Make this call after your commit`))
        : Reflect.apply(method, self, args);
    Object.defineProperty(prototype, name, { value: new Proxy(prototype[name] as AsyncMethod, { apply }) });
  }
}

// Finds the content of class instances that JSON cannot see.
import { isArrayBuffer, isBoxedPrimitive, isMap, isSet, isTypedArray } from 'node:util/types';
import { isConnection, isPlain, isResponse } from './library-objects.js';

/** Describes the first getter or private state of a class that JSON leaves out. The value must have been serialized without a loss. */
export function findHiddenContent(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null || 'toJSON' in value || isBoxedPrimitive(value) || isResponse(value)) return undefined;
  if (!isPlain(value)) {
    if (isTypedArray(value) || isArrayBuffer(value)) return undefined;
    if (isMap(value) || isSet(value)) return findHiddenContent([...value]);
  }
  if (isConnection(value)) return 'a stream or a connection';
  const getter = getterOf(value);
  if (getter !== undefined) return `the getter '${getter}' of ${value.constructor?.name}`;
  const members = Object.values(value);
  if (members.length === 0 && !isPlain(value)) return `the private fields of ${value.constructor?.name}`;
  return members.reduce<string | undefined>((found, member) => found ?? findHiddenContent(member), undefined);
}

/** Returns the name of the first getter that an instance has from its class. */
export function getterOf(value: object): string | undefined {
  for (let holder = value; !isPlain(holder);) {
    holder = Object.getPrototypeOf(holder) as object;
    const getter = Object.entries(Object.getOwnPropertyDescriptors(holder)).find(([, member]) => 'get' in member)?.[0];
    if (getter !== undefined) return getter;
  }
  return undefined;
}

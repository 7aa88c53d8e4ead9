import { isBoxedPrimitive, isDataView, isDate, isMap, isNativeError, isSet } from 'node:util/types';

/** These two are captured before a handler can replace them. */
export const parse = JSON.parse.bind(JSON);
export const stringify = JSON.stringify.bind(JSON);
/** This is far below the depth at which a reader's `JSON.parse` would overflow the stack. */
const MAX_DEPTH = 1000;
const MAX_PATH = 200;

/** Receives the path and description of a value that JSON cannot represent. If it does not throw, the value becomes null. */
type OnLoss = (path: string, found: string) => void;

/** Like `JSON.stringify`, but reports to `lose` every value that would be silently changed. */
export function jsonText(value: unknown, root: string, lose: OnLoss): string | undefined {
  // Copying finds the location of a bad value, but is several times slower.
  return stringify(isPlainJson(value) ? value : copyOf(value, root, lose));
}

/** Whether `JSON.stringify` preserves the whole value. Returns false when in doubt, and never throws. */
function isPlainJson(value: unknown, levels = MAX_DEPTH): boolean {
  switch (typeof value) {
    case 'string':
    case 'boolean':
    case 'undefined':
      return true;
    case 'number':
      return Number.isFinite(value);
    case 'object':
      return value === null || (levels > 0 && hasPlainMembers(value, levels - 1));
    default:
      return false;
  }
}

function hasPlainMembers(value: object, levels: number): boolean {
  try {
    if (Array.isArray(value)) {
      for (const item of value) if (!isPlainJson(item, levels)) return false;
      return true;
    }
    const prototype: unknown = Object.getPrototypeOf(value);
    if (prototype !== Object.prototype && prototype !== null) {
      if (isDate(value)) return !Number.isNaN(value.getTime());
      if (tagOf(value) !== 'Object' || 'toJSON' in value) return false;
    }
    for (const name in value) if (!isPlainJson((value as Members)[name], levels)) return false;
    return true;
  } catch {
    return false;
  }
}

type Members = Readonly<Record<string, unknown>>;

/** Builds what `JSON.stringify` would write, as plain objects. */
function copyOf(value: unknown, root: string, lose: OnLoss): unknown {
  const parents = new Set<object>();
  const lost = (path: string, found: string): null => {
    lose(path.length > MAX_PATH ? `${path.slice(0, MAX_PATH)}...` : path, found);
    return null;
  };
  const copy = (holder: object, name: string, path: string): unknown => {
    const read = memberOf(holder, name);
    if ('found' in read) return lost(path, read.found);
    const { value, names } = read;
    if (names === null) return value;
    const parent = value as object;
    if (parents.has(parent)) return lost(path, 'an object that contains itself');
    if (parents.size === MAX_DEPTH) return lost(path, `more than ${MAX_DEPTH} levels`);
    parents.add(parent);
    const copied = Array.isArray(parent)
      ? Array.from(parent, (_, i) => copy(parent, String(i), `${path}[${i}]`))
      : Object.fromEntries(names.map((member) => [member, copy(parent, member, pathTo(path, member))]));
    parents.delete(parent);
    return copied;
  };
  return copy({ '': value }, '', root);
}

/** Returns a member as JSON sees it, with the names of its own members, or describes why JSON cannot represent it. */
function memberOf(holder: object, name: string): { value: unknown; names: string[] | null } | { found: string } {
  try {
    let value = (holder as Members)[name];
    if (isDate(value) && Number.isNaN(value.getTime())) return { found: 'an invalid Date' };
    // Primitives are checked too, because applications add `toJSON` to BigInt.
    const toJSON = value != null && typeof value !== 'function' ? (value as { toJSON?: unknown }).toJSON : undefined;
    if (typeof toJSON === 'function') value = toJSON.call(value, name);
    // A function on a class instance is not data. In a plain object, it is reported as lost.
    if (typeof value === 'function' && !isPlain(holder)) return { value: undefined, names: null };
    if (isBoxedPrimitive(value)) value = (value as object).valueOf();
    if (typeof value !== 'object' || value === null) return isPlainJson(value) ? { value, names: null } : { found: describe(value) };
    const names = Object.keys(value);
    // A Map, Set or Promise does not keep its data in properties.
    const tag = tagOf(value);
    const isOpaque =
      [isNativeError, isMap, isSet, isDataView].some((is) => is(value)) ||
      (names.length === 0 && tag !== 'Object' && tag !== 'Array' && !ArrayBuffer.isView(value));
    return isOpaque ? { found: `${/^[AEIO]/.test(tag) ? 'an' : 'a'} ${tag}` } : { value, names };
  } catch (error) {
    return { found: `a value that cannot be read (${error instanceof Error ? error.message : 'it threw'})` };
  }
}

/** Describes the first getter or private state of a class that JSON leaves out. The value must have passed {@link jsonText}. */
export function findHiddenContent(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null || 'toJSON' in value || isBoxedPrimitive(value)) return undefined;
  for (let holder = value; !isPlain(holder);) {
    holder = Object.getPrototypeOf(holder) as object;
    const getter = Object.entries(Object.getOwnPropertyDescriptors(holder)).find(([, member]) => 'get' in member)?.[0];
    if (getter !== undefined) return `the getter '${getter}' of ${value.constructor?.name}`;
  }
  const members = Object.values(value);
  if (members.length === 0 && !isPlain(value)) return `the private fields of ${value.constructor?.name}`;
  return members.reduce<string | undefined>((found, member) => found ?? findHiddenContent(member), undefined);
}

/** Whether JSON turns a `Date` in the value into a string. The value must have passed {@link jsonText}. */
export function containsDate(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return 'toJSON' in value ? isDate(value) : Object.values(value).some(containsDate);
}

function describe(value: unknown): string {
  return typeof value === 'number' ? String(value) : `a ${typeof value === 'bigint' ? 'BigInt' : typeof value}`;
}

/** This also works for objects from another realm. */
function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return Array.isArray(value) || prototype === null || Object.getPrototypeOf(prototype) === null;
}

function tagOf(value: object): string {
  return Object.prototype.toString.call(value).slice(8, -1);
}

export function pathTo(path: string, name: string): string {
  return /^[\p{ID_Start}_$][\p{ID_Continue}$]*$/u.test(name) ? `${path}.${name}` : `${path}[${stringify(name)}]`;
}

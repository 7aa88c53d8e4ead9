import { isBoxedPrimitive, isDataView, isDate, isMap, isNativeError, isSet } from 'node:util/types';

/** Held before a handler could replace it. */
export const stringify = JSON.stringify.bind(JSON);
/** Far below what the stack of a reader's `JSON.parse` holds. */
const MAX_DEPTH = 1000;
const MAX_PATH = 200;

/** Told of what JSON cannot say, `result.items[3].at` and `NaN`: it throws, or null stands there. */
type OnLoss = (path: string, found: string) => void;

/** As `JSON.stringify`, which loses some values without a word: here `lose` is told of them. Undefined for undefined. */
export function jsonText(value: unknown, root: string, lose: OnLoss): string | undefined {
  // The copy finds the place, and costs several times as much.
  return stringify(isPlainJson(value) ? value : copyOf(value, root, lose));
}

/** Whether `JSON.stringify` says all of a value. False when in doubt. Never throws. */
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

/** What `JSON.stringify` would write, as plain objects. */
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

/** A member as JSON sees it, with the names of its own members if it has any; or what was found that JSON cannot say. */
function memberOf(holder: object, name: string): { value: unknown; names: string[] | null } | { found: string } {
  try {
    let value = (holder as Members)[name];
    if (isDate(value) && Number.isNaN(value.getTime())) return { found: 'an invalid Date' };
    // Applications give BigInt one.
    const toJSON = value != null && typeof value !== 'function' ? (value as { toJSON?: unknown }).toJSON : undefined;
    if (typeof toJSON === 'function') value = toJSON.call(value, name);
    // Functions on a class instance are not data; in a plain object a function was meant to arrive.
    if (typeof value === 'function' && !isPlain(holder)) return { value: undefined, names: null };
    if (isBoxedPrimitive(value)) value = (value as object).valueOf();
    if (typeof value !== 'object' || value === null) return isPlainJson(value) ? { value, names: null } : { found: inWords(value) };
    const names = Object.keys(value);
    // A Map, a Set or a Promise holds its data elsewhere than in its members.
    const tag = tagOf(value);
    const isOpaque =
      [isNativeError, isMap, isSet, isDataView].some((is) => is(value)) ||
      (names.length === 0 && tag !== 'Object' && tag !== 'Array' && !ArrayBuffer.isView(value));
    return isOpaque ? { found: `${/^[AEIO]/.test(tag) ? 'an' : 'a'} ${tag}` } : { value, names };
  } catch (error) {
    return { found: `a value that cannot be read (${error instanceof Error ? error.message : 'it threw'})` };
  }
}

function inWords(value: unknown): string {
  return typeof value === 'number' ? String(value) : `a ${typeof value === 'bigint' ? 'BigInt' : typeof value}`;
}

/** Of whichever realm. */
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

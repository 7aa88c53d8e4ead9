import { hash } from 'node:crypto';
import { DEBOUNCE_GROUP_PREFIX, InvalidArgumentError, LIMITS } from '@orchd/storage';

/** Every key that orchd derives starts with this. A user's key that does so is hashed too, so the two kinds never collide. */
const RESERVED = 'orchd:';

/** Returns a group key or unique key in the form that the storage holds. */
export function storedKey(field: string, key: string): string {
  if (typeof key !== 'string' || key === '') throw new InvalidArgumentError(field, 'must be a non-empty string');
  return isStorable(key) && !key.startsWith(RESERVED) ? key : `${RESERVED}sha256:${digest(key)}`;
}

/** Like `storedKey`, but also accepts a derived key, which a user may have copied from a stored job. */
export function searchedKey(field: string, key: string): string {
  return typeof key === 'string' && /^orchd:(sha256|debounce):/.test(key) && isStorable(key) ? key : storedKey(field, key);
}

/** The key of the group that keeps the runs of a debounced job from overlapping. A type cannot contain a slash. */
export function debounceGroupKey(type: string, key: string): string {
  const readable = `${DEBOUNCE_GROUP_PREFIX}${type}/${key}`;
  return isStorable(readable) ? readable : `${DEBOUNCE_GROUP_PREFIX}${digest(readable)}`;
}

function isStorable(key: string): boolean {
  return key.length <= LIMITS.key && key.isWellFormed();
}

/** Hashes UTF-16, because UTF-8 would turn all lone surrogates into the same character. */
function digest(key: string): string {
  return hash('sha256', Buffer.from(key, 'utf16le'), 'base64url');
}

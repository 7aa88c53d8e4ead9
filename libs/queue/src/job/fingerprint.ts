import { hash } from 'node:crypto';

/** The SHA-256 hash of a value's canonical JSON. It does not depend on the order of keys. */
export function fingerprintOf(value: unknown): string {
  return hash('sha256', canonicalJson(value), 'base64url');
}

/** Serializes with sorted keys and without undefined members. Throws the same errors as `JSON.stringify`. */
export function canonicalJson(value: unknown): string {
  // The round trip gives `toJSON`, boxed values and undefined members their usual JSON meaning.
  return write(JSON.parse(JSON.stringify(value) ?? 'null'));
}

function write(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(write).join()}]`;
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  const members = value as Record<string, unknown>;
  const keys = Object.keys(members).sort();
  return `{${keys.map((key) => `${JSON.stringify(key)}:${write(members[key])}`).join()}}`;
}

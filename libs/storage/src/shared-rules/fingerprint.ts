// A storage can keep the digest of a long fingerprint instead of the fingerprint. The digest then moves with its job to other storages.
import { hash } from 'node:crypto';

export function fingerprintDigest(fingerprint: string): string {
  return `#${hash('sha256', fingerprint, 'base64url')}`;
}

export function isFingerprintDigest(stored: string): boolean {
  return /^#[\w-]{43}$/.test(stored);
}

/** Checks whether a request repeats the one that created a job (R11). */
export function matchesFingerprint(stored: string | null, requested: string | null): boolean {
  if (stored === null || requested === null) return false;
  return stored === requested || stored === fingerprintDigest(requested);
}

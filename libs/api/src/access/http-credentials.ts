import { headerSecrets, MASK, maskJob } from '../display/masking.js';
import { isJsonObject } from '../validation/check.js';

/** A job or a schedule. */
export interface PayloadHolder {
  readonly type: string;
  readonly payload?: unknown;
}

/** Returns a copy of an `http` job or schedule without its credentials. Every header value is hidden, because any header can hold one. */
export function maskCredentials<T extends PayloadHolder>(holder: T): T {
  const headers = isJsonObject(holder.payload) ? holder.payload.headers : undefined;
  // Keys are not masked, because the API and its clients look up groups and jobs by them.
  const keys = Object.fromEntries(Object.entries(holder).filter(([field]) => field === 'group' || field === 'unique'));
  const job = { ...maskJob(holder, isJsonObject(headers) ? headerSecrets(headers) : []), ...keys };
  if (headers == null) return job;
  const hidden = isJsonObject(headers) ? Object.fromEntries(Object.keys(headers).map((name) => [name, MASK])) : MASK;
  return { ...job, payload: { ...(job.payload as object), headers: hidden } };
}

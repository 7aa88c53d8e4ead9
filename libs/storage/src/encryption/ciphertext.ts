// What a process needs to know about encrypted values, even if it has no keys. FORMAT.md describes them.
import { InvalidArgumentError } from '../contract/index.js';
import type { JobRecord, RecordedError, SavedQuery, ScheduleQuery, StorageCapabilities } from '../contract/index.js';

/** Matches the prefix of an encrypted value, and captures the id of its key. */
export const ENCRYPTED_PREFIX = '^enc1z?:([\\w-]{8}):';
/** What people see in place of a value that this process cannot decrypt. */
export const UNDECRYPTABLE = '[cannot be decrypted]';
/** The kind of the shared records that list the ids of all keys with which the storage has been opened. */
export const KEY_RECORDS = 'encryption-key';
/** As the first entry of `encryptionKeys`, this word stores plain text. */
export const NO_KEY = 'none';

/** With `brief`, a caller of `saved` declares that it reads no text. Nothing is then decrypted, so the call needs no key. */
export type BriefSavedQuery = SavedQuery & { readonly brief?: boolean };
/** With `toStop`, `schedules` rejects instead of omitting an unreadable schedule that has a next run, because other processes may run it. */
export type StopScheduleQuery = ScheduleQuery & { readonly toStop?: boolean };

export const SALT_BYTES = 16;
export const TAG_BYTES = 16;
const PREFIX_LENGTH = 14;
const PREFIX = new RegExp(ENCRYPTED_PREFIX);

/** Returns undefined if the string is plain text. */
export function keyIdOf(text: string | null | undefined): string | undefined {
  return text ? PREFIX.exec(text)?.[1] : undefined;
}

export function isEncrypted(text: string | null | undefined): text is string {
  return keyIdOf(text) !== undefined;
}

/** Returns how many bytes fit in an encrypted value of this length without being deflated. */
export function roomIn(length: number): number {
  return Math.floor(((length - PREFIX_LENGTH) * 3) / 4) - SALT_BYTES - TAG_BYTES;
}

/** Returns how many bytes of any content this storage accepts in a value with the given limit. */
export function usableBytes({ encryptionKeyIds = [NO_KEY] }: StorageCapabilities, limit: number): number {
  return encryptionKeyIds[0] === NO_KEY ? limit : roomIn(limit);
}

/** @param subject what the value is, such as `the payload of job 7` */
export function undecryptable(subject: string, text: string): InvalidArgumentError {
  const advice = 'Add that key to encryptionKeys or ORCHD_ENCRYPTION_KEYS. If it is already there, the value is damaged';
  return new InvalidArgumentError('encryptionKeys', `${subject} cannot be decrypted. It needs the key ${keyIdOf(text)}. ${advice}`);
}

/** Reads the key's id from the message of {@link undecryptable}, because an error that comes from a service has it nowhere else. */
export function missingKeyId(message: string): string | undefined {
  return /It needs the key ([\w-]{8})\./.exec(message)?.[1];
}

/** Recognizes the error of {@link undecryptable}, also if it comes from a service. */
export function isUndecryptable(error: unknown): error is InvalidArgumentError {
  return error instanceof InvalidArgumentError && error.field === 'encryptionKeys';
}

/** Returns a plain copy of a job whose error messages, log lines and progress note have passed through `map`. */
export function mapMessages(job: JobRecord, map: (text: string) => string): { -readonly [Field in keyof JobRecord]: JobRecord[Field] } {
  const { error, earlierErrors, log, progress } = job;
  const mapError = (failure: RecordedError): RecordedError => ({ ...fieldsOf(failure), message: map(failure.message) });
  const copy = { ...fieldsOf(job), error: error && mapError(error), log: log.length === 0 ? log : log.map(map) };
  if (earlierErrors) copy.earlierErrors = earlierErrors.map(mapError);
  if (progress?.note) copy.progress = { ...fieldsOf(progress), note: map(progress.note) };
  return copy;
}

/** Returns an object that can be spread without loss. An adapter's records may have getters, which a spread ignores. */
export function fieldsOf<T extends object>(record: T): T {
  const inherited = inheritedFields(record);
  return inherited === undefined ? record : { ...inherited, ...record };
}

function inheritedFields(record: object, prototype = Object.getPrototypeOf(record) as object | null): object | undefined {
  const parent = prototype && (Object.getPrototypeOf(prototype) as object | null);
  if (parent === null) return undefined;
  const fields = Object.getOwnPropertyNames(prototype).map((name): [string, unknown] => [name, Reflect.get(record, name)]);
  return { ...inheritedFields(record, parent), ...Object.fromEntries(fields.filter(([, value]) => typeof value !== 'function')) };
}

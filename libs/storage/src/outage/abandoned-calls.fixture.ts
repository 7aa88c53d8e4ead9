import type { NewJob, StorageAdapter } from '../contract/index.js';

const HOUR_MS = 3_600_000;

/** Two calls whose order matters. The first one is delayed in the network until its caller has given up and made the second one. */
interface CallPair {
  readonly title: string;
  /** Prepares the storage, and sends the same statements as the calls. */
  readonly before: (storage: StorageAdapter) => Promise<unknown>;
  readonly older: (storage: StorageAdapter) => Promise<unknown>;
  readonly newer: (storage: StorageAdapter) => Promise<unknown>;
  readonly hasNewerState: (storage: StorageAdapter) => Promise<boolean>;
}

/** Every call of a pair contains this string, and no other request does. */
export const SUBJECT = 'late-subject';

export function revision(number: number): NewJob {
  const unique = { key: 'document', replace: { maxDelayMs: HOUR_MS } };
  return { queue: SUBJECT, type: 'index', payload: String(number), delayMs: HOUR_MS, unique };
}

const pause = (storage: StorageAdapter): Promise<unknown> => storage.pause(SUBJECT);
const resume = (storage: StorageAdapter): Promise<unknown> => storage.resume(SUBJECT);
const isPaused = (storage: StorageAdapter): Promise<boolean> => storage.isPaused(SUBJECT);
const pauseGroup = (storage: StorageAdapter): Promise<unknown> => storage.pauseGroup(SUBJECT, 'acme');
const resumeGroup = (storage: StorageAdapter): Promise<unknown> => storage.resumeGroup(SUBJECT, 'acme');
const isGroupPaused = async (storage: StorageAdapter): Promise<boolean> => (await storage.groups(SUBJECT)).groups.length > 0;

export const CALL_PAIRS: readonly CallPair[] = [
  {
    title: 'a debounce',
    before: (storage) => storage.enqueue([revision(1)]),
    older: (storage) => storage.enqueue([revision(2)]),
    newer: (storage) => storage.enqueue([revision(3)]),
    hasNewerState: async (storage) => (await storage.getByKey('index', 'document'))?.payload === '3',
  },
  { title: 'a pause', before: resume, older: pause, newer: resume, hasNewerState: async (storage) => !(await isPaused(storage)) },
  { title: 'a resume', before: pause, older: resume, newer: pause, hasNewerState: isPaused },
  {
    title: 'the pause of a group',
    before: resumeGroup,
    older: pauseGroup,
    newer: resumeGroup,
    hasNewerState: async (storage) => !(await isGroupPaused(storage)),
  },
  { title: 'the resume of a group', before: pauseGroup, older: resumeGroup, newer: pauseGroup, hasNewerState: isGroupPaused },
];

// Replaces libs/queue's entry-files.ts in tests. A thread cannot load TypeScript, so it gets the output of compile-entries.mjs.
import { pathToFileURL } from 'node:url';
import { entryFile } from './compile-entries.mjs';

export const THREAD_ENTRY = pathToFileURL(entryFile('thread-entry'));
export const PROCESS_ENTRY = pathToFileURL(entryFile('process-entry'));

/** The entry points of sandboxes. Tests replace this file, because a thread cannot load TypeScript sources. */
export const THREAD_ENTRY = new URL('./child-side/thread-entry.js', import.meta.url);
export const PROCESS_ENTRY = new URL('./child-side/process-entry.js', import.meta.url);

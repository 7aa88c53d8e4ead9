export { outcomesOf, type EnqueuePlan } from './enqueue-plan.js';
export { SavedEntry } from './family.js';
export { JobEntry } from './job-entry.js';
export type { JobEvent, Now, SettleEvent, StandaloneEntry } from './job-event.js';
export { scanJobs } from './job-scan.js';
export { JobTable } from './job-table.js';
export { exportJobs } from './moved-job.js';
export { isStored, type StoredText } from './stored-text.js';
export { isFinal } from './transitions.js';

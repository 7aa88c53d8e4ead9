import { INDEX_WRITES } from './index-writes.lua.js';
import { FIELDS, READ_JOB, WRITE_JOB } from './job.lua.js';
import { CLOCK, NAMES, SLICES } from './prelude.lua.js';
import { STREAMS } from './streams.lua.js';
import { TRANSITIONS } from './transitions.lua.js';

/** The parts that every script needs in order to change the state of a job, in order of dependency. */
export const STATE_MACHINE = [NAMES, SLICES, CLOCK, FIELDS, READ_JOB, WRITE_JOB, STREAMS, INDEX_WRITES, TRANSITIONS];

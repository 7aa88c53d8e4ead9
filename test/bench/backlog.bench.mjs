// npm run bench -- backlog [--quick] [--only rivals,dashboard] [--storage wal,redis,postgres]: measures queues that have a large backlog.
// docs/bench/backlog.md has the figures of the part `rivals`.
import { dashboard } from './backlog/dashboard.mjs';
import { rivals } from './backlog/rivals.mjs';
import { workFolder } from './lib/folders.mjs';
import { readOptions } from './lib/options.mjs';

const PARTS = { rivals, dashboard };

const { quick, parts, storages } = readOptions(Object.keys(PARTS), { storages: ['wal', 'redis', 'postgres'] });
const work = workFolder();
for (const part of parts) for (const storage of storages) await PARTS[part](storage, work, quick);

import { WALKS } from '../../testing/chapters/walk.js';
import { describeChapters } from '../../testing/describe-storage-adapter.js';
import { memoryKit } from './kit.fixture.js';

// The WAL and `remote` share this job table, and it is cheapest to walk here, so every seed runs in both tiers.
describe('MemoryStorageAdapter', () => describeChapters(WALKS, memoryKit));

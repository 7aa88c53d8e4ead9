import { WALKS } from '../../testing/chapters/walk.js';
import { describeChapters } from '../../testing/describe-storage-adapter.js';
import { memoryKit } from './kit.fixture.js';

describe('MemoryStorageAdapter', () => describeChapters(WALKS, memoryKit));

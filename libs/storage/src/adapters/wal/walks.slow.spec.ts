import { WALKS } from '../../testing/chapters/walk.js';
import { describeChapters } from '../../testing/describe-storage-adapter.js';
import { WalFixture } from './wal.fixture.js';

describe('WalStorageAdapter', () => describeChapters(WALKS, { create: () => new WalFixture(), sample: new WalFixture().adapter }));

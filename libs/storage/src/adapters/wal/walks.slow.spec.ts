import { describeWalks } from '../../testing/walks.fixture.js';
import { WalFixture } from './wal.fixture.js';

describe('WalStorageAdapter', () => describeWalks({ create: () => new WalFixture(), sample: new WalFixture().adapter }));

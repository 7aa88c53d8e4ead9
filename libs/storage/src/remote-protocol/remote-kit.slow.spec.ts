import { jest } from '@jest/globals';
import { describePadded } from '../testing/padded-kit.fixture.js';
import { byTier } from '../testing/tier.fixture.js';
import { RemoteStorageAdapter } from '../adapters/remote/index.js';
import { WalFixture } from '../adapters/wal/wal.fixture.js';
import { describeStorageAdapter } from '../testing/index.js';
import { describeWalks } from '../testing/walks.fixture.js';
import { RemoteFixture } from './remote.fixture.js';

jest.setTimeout(300_000);

const kit = {
  create: () => RemoteFixture.create(new WalFixture()),
  sample: new RemoteStorageAdapter({ url: 'http://127.0.0.1:1' }),
};

describeStorageAdapter('RemoteStorageAdapter on a WAL', { ...kit, seeds: 0 });
describe('RemoteStorageAdapter on a WAL', () => describeWalks(kit));
if (byTier({ short: false, full: true })) describe('RemoteStorageAdapter on a WAL', () => describePadded(kit, 6_000_000));

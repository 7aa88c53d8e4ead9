import { WalFixture } from '../adapters/wal/wal.fixture.js';
import { describeStorageAdapter } from '../testing/index.js';
import { RemoteFixture } from './remote.fixture.js';

describeStorageAdapter('RemoteStorageAdapter on a WAL', { create: () => RemoteFixture.create(new WalFixture()) });

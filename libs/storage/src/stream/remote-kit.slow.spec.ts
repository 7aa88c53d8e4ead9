import { RemoteStorageAdapter } from '../adapters/remote/index.js';
import { WalFixture } from '../adapters/wal/wal.fixture.js';
import { describeStorageAdapter } from '../testing/index.js';
import { RemoteFixture } from './remote.fixture.js';

describeStorageAdapter('RemoteStorageAdapter on a WAL', {
  create: () => RemoteFixture.create(new WalFixture()),
  sample: new RemoteStorageAdapter({ url: 'http://127.0.0.1:1' }),
});

import { describeStorageAdapter } from '../../testing/index.js';
import { WalFixture } from './wal.fixture.js';

const sample = new WalFixture().adapter;

// With small segments, the cases of the kit also rotate and compact the log.
describeStorageAdapter('WalStorageAdapter with segments of 4 KiB', { create: () => new WalFixture({ segmentBytes: 4096 }), sample });
describeStorageAdapter('WalStorageAdapter with fsync never', {
  create: () => new WalFixture({ fsync: 'never', segmentBytes: 4096 }),
  sample,
});

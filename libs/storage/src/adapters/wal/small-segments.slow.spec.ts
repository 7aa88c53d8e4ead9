import { describeStorageAdapter } from '../../testing/index.js';
import { byTier, repeatsOfTier } from '../../testing/tier.fixture.js';
import { describeWalks } from '../../testing/walks.fixture.js';
import { WalFixture } from './wal.fixture.js';

// With small segments, the cases of the kit also rotate and compact the log.
describe.each(repeatsOfTier(['always', 'interval', 'never']))('With segments of 4 KiB and fsync %s', (fsync) => {
  const kit = { create: () => new WalFixture({ fsync, segmentBytes: 4096 }), sample: new WalFixture().adapter };
  if (byTier({ short: false, full: true })) describeStorageAdapter('WalStorageAdapter', { ...kit, seeds: 0 });
  describeWalks(kit);
});

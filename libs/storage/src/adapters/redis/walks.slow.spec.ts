import { WALKS } from '../../testing/chapters/walk.js';
import { describeChapters } from '../../testing/describe-storage-adapter.js';
import { useRedis } from './adapter.fixture.js';
import { redisKit } from './kit.fixture.js';
import { describeRedis } from './redis-server.fixture.js';

describeRedis('RedisStorageAdapter', () => describeChapters(WALKS, redisKit(useRedis())));

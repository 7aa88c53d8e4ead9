import { describeWalks } from '../../testing/walks.fixture.js';
import { useRedis } from './adapter.fixture.js';
import { redisKit } from './kit.fixture.js';
import { describeRedis } from './redis-server.fixture.js';

describeRedis('RedisStorageAdapter', () => describeWalks(redisKit(useRedis())));

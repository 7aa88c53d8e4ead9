import { createPrivateKey, X509Certificate, type KeyObject } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { RedisOptions } from 'ioredis';
import { InvalidArgumentError } from '../../../contract/index.js';
import { checkUtf8 } from '../../../settings/environment.js';
import type { PemSetting, RedisAccess } from '../../../settings/storage.settings.js';
import { parseRedisUrl } from './redis-url.js';

/**
 * Returns a function that builds the ioredis options for each new connection, so that a renewed certificate is picked up without a restart.
 * Throws `invalid_argument` for an invalid setting, and for one that would have no effect with this URL.
 */
export function accessOptions(url: string, access: RedisAccess): () => RedisOptions {
  const { sentinelName, tls } = parseRedisUrl(url);
  const { redisCa, redisCert, redisKey, redisTlsName, redisSentinelUser, redisSentinelPassword, redisSentinelTls } = access;
  if ((redisSentinelUser || redisSentinelPassword || redisSentinelTls) && sentinelName === null) {
    throw new InvalidArgumentError('ORCHD_REDIS_SENTINEL_*', 'requires a URL that starts with redis+sentinel:// or rediss+sentinel://');
  }
  if ((redisCa || redisCert || redisKey || redisTlsName) && !tls && !redisSentinelTls) {
    throw new InvalidArgumentError('ORCHD_REDIS_URL', 'must start with rediss:// when certificates are configured');
  }
  if (!redisCert !== !redisKey) {
    throw new InvalidArgumentError(
      redisKey ? 'ORCHD_REDIS_CERT' : 'ORCHD_REDIS_KEY',
      'is missing: a certificate and its key must be set together',
    );
  }
  const options = (): RedisOptions => {
    const secured = {
      ...(redisCa && { ca: pemOf('ORCHD_REDIS_CA', redisCa) }),
      ...(redisCert && redisKey && identity(redisCert, redisKey)),
      ...(redisTlsName && { servername: redisTlsName }),
    };
    return {
      ...(tls && { tls: secured }),
      ...(redisSentinelTls && { sentinelTLS: secured }),
      ...(redisSentinelUser && { sentinelUsername: redisSentinelUser }),
      ...(redisSentinelPassword && { sentinelPassword: redisSentinelPassword }),
    };
  };
  options();
  return options;
}

function identity(redisCert: string, redisKey: string): { cert: string; key: string } {
  const [cert, key] = [pemOf('ORCHD_REDIS_CERT', redisCert), pemOf('ORCHD_REDIS_KEY', redisKey)];
  if (new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) return { cert, key };
  throw new InvalidArgumentError('ORCHD_REDIS_KEY', 'does not match ORCHD_REDIS_CERT');
}

/** Returns the PEM that a setting contains or refers to. The error for invalid PEM omits the setting's value, which may be a secret. */
export function pemOf(setting: PemSetting, textOrFile: string): string {
  // A value in an env file must fit on one line.
  const text = textOrFile.includes('-----BEGIN') ? textOrFile.replaceAll('\\n', '\n') : fileText(setting, textOrFile);
  const parse: (pem: string) => X509Certificate | KeyObject =
    setting === 'ORCHD_REDIS_KEY' ? createPrivateKey : (pem) => new X509Certificate(pem);
  try {
    parse(text);
    return text;
  } catch {
    // The comments around valid PEM may have any encoding, so this is checked only after a failure.
    checkUtf8(text, setting);
    const what = setting === 'ORCHD_REDIS_KEY' ? 'private key without a passphrase' : 'certificate';
    throw new InvalidArgumentError(setting, `must be a ${what} in PEM, or a file with one`);
  }
}

function fileText(setting: string, file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch (error) {
    throw new InvalidArgumentError(setting, `must be PEM or the path of a readable file (${(error as NodeJS.ErrnoException).code})`);
  }
}

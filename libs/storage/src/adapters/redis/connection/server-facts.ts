import { OrchdError, type Durability } from '../../../contract/index.js';
import { isDenied } from './reply-errors.js';

/** What a server reports about itself in INFO. */
export interface ServerFacts {
  /** The Redis version. A fork reports the version that it is compatible with. */
  readonly version: string;
  /** Changes with every restart. */
  readonly runId: string;
  readonly cluster: boolean;
  readonly loading: boolean;
  readonly settings: ServerSettings;
}

/** The server cannot store jobs safely. Retrying does not help until its version or configuration changes. */
export class UnfitServerError extends OrchdError {
  constructor(problem: string, remedy: string) {
    super('storage_unavailable', `${problem}: ${remedy}`);
  }
}

/** Redis 7.0 introduced the script flags that decide whether a script runs on a full server. Valkey reports 7.2.4. */
const OLDEST = { text: '7.0', major: 7 };

export function infoFields(info: string): (name: string) => string {
  const fields = new Map(info.split(/\r?\n/).map((line) => line.split(':', 2) as [string, string | undefined]));
  return (name) => fields.get(name) ?? '';
}

export function parseInfo(info: string): ServerFacts {
  const field = infoFields(info);
  return {
    version: field('redis_version'),
    runId: field('run_id'),
    cluster: field('cluster_enabled') === '1' || field('redis_mode') === 'cluster',
    loading: field('loading') === '1' || field('async_loading') === '1',
    settings: new Map([
      ['maxmemory-policy', field('maxmemory_policy')],
      ['appendonly', { '0': 'no', '1': 'yes' }[field('aof_enabled')] ?? ''],
    ]),
  };
}

/** Throws {@link UnfitServerError} if the server is too old. */
export function assertVersion({ version }: ServerFacts): void {
  if (version !== '' && Number.parseInt(version, 10) < OLDEST.major) {
    throw new UnfitServerError(`Redis ${version} is too old`, `use Redis ${OLDEST.text} or later, or Valkey 7.2 or later`);
  }
}

export interface CommandCaller {
  call(command: string, ...args: readonly string[]): Promise<unknown>;
}

/** The settings that determine a server's guarantees, by their CONFIG names. Settings that cannot be read are omitted. */
export type ServerSettings = ReadonlyMap<string, string>;

const SETTING_NAMES = ['appendonly', 'appendfsync', 'no-appendfsync-on-rewrite', 'maxmemory-policy'] as const;

/**
 * Reads the settings with CONFIG and falls back to INFO, because many managed servers forbid CONFIG but still evict keys.
 *
 * @param mayUseConfig false once CONFIG has been denied, because repeated attempts would fill the server's ACL LOG
 * @param fromInfo the settings from an INFO that has just been read
 */
export async function readSettings(
  server: CommandCaller,
  mayUseConfig: boolean,
  fromInfo?: ServerSettings,
): Promise<{ settings: ServerSettings; mayUseConfig: boolean }> {
  const config = mayUseConfig ? await readConfig(server) : null;
  if (config?.size === SETTING_NAMES.length) return { settings: config, mayUseConfig };
  // Some hosted servers accept only one section in each INFO. The two commands share a round trip.
  fromInfo ??= parseInfo((await Promise.all(['memory', 'persistence'].map((section) => server.call('info', section)))).join('\n')).settings;
  const settings = new Map([...fromInfo, ...(config ?? [])].filter(([, value]) => value !== ''));
  return { settings, mayUseConfig: config !== null };
}

/** Resolves with null if CONFIG is forbidden for this user or has been renamed. */
async function readConfig(server: CommandCaller): Promise<ServerSettings | null> {
  try {
    const flat = (await server.call('config', 'get', ...SETTING_NAMES)) as string[];
    const settings = new Map<string, string>();
    for (let i = 0; i + 1 < flat.length; i += 2) settings.set(flat[i]!, flat[i + 1]!);
    return settings;
  } catch (error) {
    if (isDenied(error)) return null;
    throw error;
  }
}

/**
 * Throws {@link UnfitServerError} if the server may evict jobs. The `volatile-*` policies keep all jobs, because jobs do not expire. A policy
 * that cannot be read is accepted, because some hosted servers report none.
 */
export function assertNoEviction(settings: ServerSettings): void {
  const policy = settings.get('maxmemory-policy');
  if (!policy || policy === 'noeviction' || policy.startsWith('volatile-')) return;
  throw new UnfitServerError(
    `Redis evicts jobs when it is full (maxmemory-policy ${policy})`,
    "set maxmemory-policy to noeviction, or turn eviction off in your provider's settings",
  );
}

/**
 * Returns the best durability class that the settings guarantee. With `no-appendfsync-on-rewrite yes`, a server does not sync at all while
 * it rewrites its append-only file.
 */
export function durabilityOf(settings: ServerSettings): Durability {
  if (settings.get('appendonly') === 'no') return 'memory';
  const fsync = settings.get('appendfsync');
  if (settings.get('appendonly') !== 'yes' || fsync === undefined) return 'unknown';
  if (fsync === 'no' || settings.get('no-appendfsync-on-rewrite') !== 'no') return 'os';
  return fsync === 'always' ? 'fsync' : 'interval';
}

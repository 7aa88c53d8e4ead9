import type { MigrationReport, PlaceSettings } from '@orchd/storage/migration';
import type { Command } from 'commander';
import { CommandError, UsageError } from '../cli/command-error.js';
import { print, progressReporter, report, warn } from '../cli/output.js';
import { abbreviatedList } from '../cli/text.js';
import { shadowedVariables } from '../config/shadowed-variables.js';
import { EXIT } from '../life-cycle/exit-codes.js';

const MAX_LISTED_IDS = 10;

const HELP = `
Examples:
  orchd migrate --from wal:DIR --to redis:URL [--redis-prefix NAME]
  orchd migrate --from wal:DIR --to postgres:URL
  orchd migrate --from wal:DIR --to wal:NEW_DIR

A bare redis: or postgres: uses ORCHD_REDIS_URL or ORCHD_POSTGRES_URL, which
keeps the password out of the process list.

Jobs keep their ID, dedupe key, state, epoch, priority, queue, counters, times,
progress, result and error. Jobs that were running are requeued. The target may
be in use during the move.

DIR keeps its jobs, but is marked with a MIGRATED file before the first job
moves. A service then starts on it only with --force. After an interruption,
run the same command again: it moves only what is missing.

Exit codes:
  0   all jobs are in the target
  65  the log is damaged
  74  the source or the target cannot be used, or the target is full
  75  a service is running on one of the directories
  78  invalid arguments, DIR contains no log or was moved elsewhere, or some
      jobs conflict with jobs in the target (all others are moved)`;

interface MigrateFlags {
  readonly from?: string;
  readonly to?: string;
  readonly redisPrefix?: string;
  readonly force?: string | true;
}

export function addMigrateCommand(program: Command): void {
  program
    .command('migrate')
    .description('move all jobs from a write-ahead log to another storage')
    .option('--from <wal:dir>', 'data directory of a stopped service')
    .option('--to <target>', 'redis:URL, postgres:URL or wal:NEW_DIR')
    .option('--redis-prefix <name>', 'prefix of all Redis keys (default: ORCHD_REDIS_PREFIX, or orchd)')
    .option('--force [on|off]', 'move the jobs even if they were moved to another target before')
    .addHelpText('after', HELP)
    .action(runMigration);
}

async function runMigration(flags: MigrateFlags): Promise<void> {
  const { from, to, force } = readMigration(flags);
  shadowedVariables(process.env, 'ORCHD_REDIS_URL', '--to', to.redisUrl).forEach(warn);
  shadowedVariables(process.env, 'ORCHD_POSTGRES_URL', '--to', to.postgresUrl).forEach(warn);
  shadowedVariables(process.env, 'ORCHD_REDIS_PREFIX', '--redis-prefix', to.redisPrefix).forEach(warn);
  const { migrate } = await import('@orchd/storage/migration');
  const progress = progressReporter();
  const result = await migrate({ from, to, force, onProgress: (done, total) => progress(`${done} of ${total} jobs`), warn: report });
  print(`${summary(from, result)}\n`);
  if (result.taken.length > 0) {
    const ids = abbreviatedList(result.taken, MAX_LISTED_IDS);
    throw new CommandError(EXIT.badSetting, `${ids}: the target has other jobs with the same ID or dedupe key, so these stay in ${from}`);
  }
}

/** No message repeats a value, because a URL with a password may have been passed to any flag. */
export function readMigration({ from, to, redisPrefix, force = 'off' }: MigrateFlags): { from: string; to: PlaceSettings; force: boolean } {
  const dir = readSource(from);
  const target = readTarget(to);
  if (redisPrefix !== undefined && target.storage !== 'redis') throw new UsageError('--redis-prefix requires a Redis target');
  if (force !== true && !['', 'on', 'off'].includes(force)) throw new UsageError('--force must be on or off');
  return { from: dir, to: redisPrefix === undefined ? target : { ...target, redisPrefix }, force: force !== 'off' };
}

function readSource(text = ''): string {
  if (/^wal:./s.test(text)) return text.slice('wal:'.length);
  const reason = /^(redis|postgres)/.test(text) ? ', because other processes may be working on a shared storage' : '';
  throw new UsageError(`--from must be wal:DIR${reason}`);
}

function readTarget(text = ''): PlaceSettings {
  if (/^redis:?$/.test(text)) return { storage: 'redis' };
  if (/^rediss?(\+sentinel)?:\/\//.test(text)) return { storage: 'redis', redisUrl: text };
  if (text.startsWith('redis:')) return { storage: 'redis', redisUrl: text.slice('redis:'.length) };
  if (/^postgres:?$/.test(text)) return { storage: 'postgres' };
  if (/^postgres(ql)?:\/\//.test(text)) return { storage: 'postgres', postgresUrl: text };
  if (text.startsWith('postgres:')) return { storage: 'postgres', postgresUrl: text.slice('postgres:'.length) };
  if (/^wal:./s.test(text)) return { storage: 'wal', dataDir: text.slice('wal:'.length) };
  const reason = /^memory\b/.test(text) ? ', because jobs in memory would be lost when this command exits' : '';
  throw new UsageError(`--to must be redis:URL, postgres:URL or wal:NEW_DIR${reason}`);
}

export function summary(from: string, { to, durability, total, imported, present, taken }: MigrationReport): string {
  const left = taken.length === 0 ? '' : `, ${taken.length} not moved`;
  return `wal:${from} -> ${to}: ${total} jobs, ${imported} moved, ${present} already present${left}; durability ${durability}`;
}

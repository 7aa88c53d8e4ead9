import type { Command } from 'commander';
import { UsageError } from '../cli/command-error.js';
import { print, printAll, progressReporter, report } from '../cli/output.js';
import { EXIT } from '../life-cycle/exit-codes.js';

const HELP = `
These commands read the data directory of a stopped service. They never change
it, and no service can start on it while they run.

Examples:
  orchd wal verify DIR
  orchd wal salvage DIR --to NEW_DIR

Exit codes:
  0   success, including a torn tail (verify) or lost records (dump, salvage)
  65  the log is damaged (verify), or the copy needs a newer orchd (salvage)
  74  DIR cannot be read, or NEW_DIR cannot be written
  75  a service is running on DIR
  78  invalid arguments, DIR contains no log, or NEW_DIR already contains one`;

export function addWalCommands(program: Command): void {
  const wal = program.command('wal').description('verify, dump or salvage a write-ahead log').addHelpText('afterAll', HELP);
  wal
    .command('verify')
    .description('report whether the log is whole, has a torn tail or is damaged, and where')
    .argument('<dir>', 'data directory', directory)
    .action(verifyLog);
  wal
    .command('dump')
    .description('print each intact record as a line of JSON, and damaged ranges on stderr')
    .argument('<dir>', 'data directory', directory)
    .action((dir: string) => printAll(dumpLog(dir)));
  wal
    .command('salvage')
    .description('copy all intact records to a new log, and list what was lost')
    .argument('<dir>', 'data directory', directory)
    .option('--to <new_dir>', 'directory for the new log', directory)
    .action(salvageLog);
}

/** An empty name would mean the working directory. */
function directory(name: string): string {
  if (name === '') throw new UsageError('the directory name must not be empty');
  return name;
}

async function loadTools() {
  const { damageLine, lossLine, recordLines, salvageCommand, verdictLine } = await import('./wal-report.js');
  return { ...(await import('@orchd/storage/wal-tools')), damageLine, lossLine, recordLines, salvageCommand, verdictLine };
}

async function verifyLog(dir: string): Promise<void> {
  const { verify, verdictLine, salvageCommand } = await loadTools();
  const verdict = await verify(dir);
  print(`${verdictLine(dir, verdict)}\n`);
  if (verdict.verdict !== 'damaged') return;
  print(`To copy the intact records to a new directory: ${salvageCommand(dir)}\n`);
  process.exitCode = EXIT.damagedLog;
}

async function* dumpLog(dir: string): AsyncGenerator<string> {
  const { dump, damageLine, recordLines } = await loadTools();
  for await (const finding of dump(dir)) {
    if (finding.kind === 'bad') report(damageLine(finding));
    else yield recordLines(finding);
  }
}

async function salvageLog(dir: string, { to }: { to?: string }): Promise<void> {
  if (to === undefined) throw new UsageError('--to <new_dir> is required');
  const { salvage, verdictLine, lossLine } = await loadTools();
  const { before, lost, after } = await salvage(dir, to);
  print([verdictLine(dir, before), ...lost.map(lossLine), verdictLine(to, after), ''].join('\n'));
  if (after.verdict === 'damaged') process.exitCode = EXIT.damagedLog;
}

const BACKUP_HELP = `
The service can keep running. The copy has every change that was acknowledged
before the command started, and is verified and synced before the command
exits. To restore it, start orchd on a copy of TARGET.

Example:
  orchd backup data --to backups/monday

Exit codes:
  0   the backup is complete
  65  the log in DIR is damaged, or needs a newer orchd
  74  DIR cannot be read, or TARGET cannot be written
  75  another backup is being written to TARGET
  78  invalid arguments, DIR contains no log, or TARGET is not empty`;

export function addBackupCommand(program: Command): void {
  program
    .command('backup')
    .description('copy a write-ahead log, also while it is in use, and verify the copy')
    .argument('<dir>', 'data directory', directory)
    .option('--to <target>', 'new or empty directory for the copy', directory)
    .addHelpText('after', BACKUP_HELP)
    .action(runBackup);
}

async function runBackup(dir: string, { to }: { to?: string }): Promise<void> {
  if (to === undefined) throw new UsageError('--to <target> is required');
  const { backup } = await import('@orchd/storage/wal-tools');
  const { backupLine } = await import('./wal-report.js');
  const progress = progressReporter();
  const report = await backup(dir, to, (done, total) => progress(done < total ? `${done} of ${total} segments` : 'verifying the copy'));
  print(`${backupLine(dir, to, report)}\n`);
}

import { bareText, environmentText, misspelledVariables } from '@orchd/storage/settings';
import type { Command } from 'commander';
import { UsageError } from '../cli/command-error.js';
import { print, warn } from '../cli/output.js';
import { isModulePath } from '../config/settings.js';
import { shadowedVariables } from '../config/shadowed-variables.js';

const HELP = `
Other processes can keep running, and an interrupted migration can be repeated.
The service does the same when it starts, so you need this command only if the
service's role may not change the schema. In that case, run it before each
upgrade, because the service fails to start on a schema that is out of date.

Exit codes:
  0   the schema is up to date
  74  the migration failed
  78  invalid arguments`;

export function addPostgresCommands(program: Command): void {
  program
    .command('postgres')
    .description('manage the schema of a PostgreSQL database')
    .addHelpText('afterAll', HELP)
    .command('migrate')
    .description('create the schema, or bring it up to date')
    .option('--postgres-url <url>', 'database, with a role that owns the schema or may create it (default: ORCHD_POSTGRES_URL)')
    .option('--postgres-schema <name>', 'schema that holds the jobs (default: ORCHD_POSTGRES_SCHEMA, or orchd)')
    .option('--grant <role>', 'allow this role to use the jobs, but not to alter tables')
    .option('--print', 'write the SQL to standard output instead of running it; does not connect')
    .action(migrateSchema);
}

interface MigrateFlags {
  readonly postgresUrl?: string;
  readonly postgresSchema?: string;
  readonly grant?: string;
  readonly print?: boolean;
}

async function migrateSchema({ postgresUrl, postgresSchema, grant, print: printsSql }: MigrateFlags): Promise<void> {
  if (postgresUrl === '') throw new UsageError('--postgres-url must not be empty');
  if (grant === '') throw new UsageError('--grant must not be empty');
  shadowedVariables(process.env, 'ORCHD_POSTGRES_URL', '--postgres-url', postgresUrl).forEach(warn);
  shadowedVariables(process.env, 'ORCHD_POSTGRES_SCHEMA', '--postgres-schema', postgresSchema).forEach(warn);
  const [misspelled] = misspelledVariables(process.env, [{ name: 'ORCHD_POSTGRES_SCHEMA', isGiven: postgresSchema !== undefined }]);
  if (misspelled) throw new UsageError(`${misspelled.name}: ${misspelled.problem}`);
  const schema = bareText(postgresSchema ?? environmentText(process.env, 'ORCHD_POSTGRES_SCHEMA') ?? 'orchd');
  const { migratePostgres, postgresMigrationScript } = await import('@orchd/storage/migration');
  if (printsSql) return print(await postgresMigrationScript(schema, grant));
  // The library validates ORCHD_STORAGE, but only the service accepts a module there.
  if (isModulePath(bareText(environmentText(process.env, 'ORCHD_STORAGE') ?? ''))) process.env.ORCHD_STORAGE = 'postgres';
  const { before, after, added } = await migratePostgres({ postgresUrl, postgresSchema: schema }, grant);
  const changes = [
    ...(before === after ? [] : [before === null ? 'created' : `upgraded from version ${before}`]),
    ...(added === undefined ? [] : [`added ${added.join(', ')}`]),
  ];
  const change = changes.join(', ') || 'already up to date';
  print(`schema ${schema}: version ${after}, ${change}${grant === undefined ? '' : `; ${grant} may use it`}\n`);
}

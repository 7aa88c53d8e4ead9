import type { Statement } from '../connection/statement.sql.js';

/**
 * Claims read the index entries of every job that has run since the last vacuum. By default, autovacuum waits until a fifth of the table has
 * changed, and skips the indexes if few pages have, so claims would get slower with each job that is kept.
 *
 * This is null if nothing needs to be set. The table's own values stay, and so does a lower scale factor of the server.
 */
const MISSING_SETTINGS = `(
    SELECT string_agg(name || ' = ' || value, ', ') FROM pg_class, (VALUES
      ('autovacuum_vacuum_scale_factor', '0.01', current_setting('autovacuum_vacuum_scale_factor')::numeric >= 0.01),
      ('vacuum_index_cleanup', 'on', true)
    ) AS setting (name, value, is_needed)
    WHERE oid = 'orchd.job'::regclass AND pg_has_role(relowner, 'USAGE') AND is_needed
      AND name NOT IN (SELECT option_name FROM pg_options_to_table(reloptions))
  )`;

/** The lock blocks no reads or writes. The settings are read again under it, because its last holder may have changed them. */
const tuneVacuum = (lockTimeout: string): string => `
DO $vacuum$ BEGIN
  IF ${MISSING_SETTINGS} IS NULL THEN RETURN; END IF;
  SET LOCAL lock_timeout = '${lockTimeout}';
  LOCK TABLE orchd.job IN SHARE UPDATE EXCLUSIVE MODE;
  EXECUTE coalesce('ALTER TABLE orchd.job SET (' || ${MISSING_SETTINGS} || ')', '');
EXCEPTION WHEN OTHERS THEN RAISE WARNING 'the vacuum settings of orchd.job were not changed: %', SQLERRM;
END $vacuum$`;

/** A migration waits longer than `deadlock_timeout`, after which PostgreSQL cancels an autovacuum that holds the table. */
export const TUNE_VACUUM = tuneVacuum('2s');
export const TRY_TUNE_VACUUM: Statement = { lane: 'write', text: tuneVacuum('50ms') };

import { ENQUEUE_FUNCTION } from '../enqueue/enqueue-function.sql.js';

/**
 * Runs statements that replace functions. A function keeps its owner and its privileges anyway. If an administrator has made it
 * `SECURITY DEFINER`, this restores that and its `search_path`, because its callers would otherwise be locked out.
 */
export function keepingDefiners(statements: string): string {
  return `
DO $definers$
DECLARE
  restores text[] := ARRAY(
    SELECT format('ALTER FUNCTION orchd.%I SECURITY DEFINER %s', proname, substring(pg_get_functiondef(oid) FROM '(?n)^ SET search_path TO .*$'))
    FROM pg_proc WHERE prosecdef AND pronamespace = (SELECT relnamespace FROM pg_class WHERE oid = 'orchd.job'::regclass)
  );
  restore text;
BEGIN
${statements}
  FOREACH restore IN ARRAY restores LOOP EXECUTE restore; END LOOP;
END $definers$`;
}

const grantee = `CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END`;
const PRIVILEGES = `aclexplode(coalesce(proacl, acldefault('f', proowner)))`;

/**
 * A function cannot get another parameter, so this creates a new `enqueue` with the owner and the privileges of the earlier one. That one
 * stays as `enqueue_3`, because dropping it would fail if a view uses it, and would abort the statements that are calling it.
 */
export const REPLACE_ENQUEUE = `
DECLARE
  earlier oid := to_regproc('orchd.enqueue');
  change text;
BEGIN
  IF earlier IS NOT NULL THEN
    ALTER FUNCTION orchd.enqueue RENAME TO enqueue_3;
    -- Its text qualifies a parameter with the name of the function.
    EXECUTE replace(pg_get_functiondef(earlier), 'enqueue.dedupe_key', 'enqueue_3.dedupe_key');
    ${ENQUEUE_FUNCTION.sql};
    EXECUTE (SELECT format('ALTER FUNCTION orchd.enqueue OWNER TO %s', proowner::regrole) FROM pg_proc WHERE oid = earlier);
    FOR change IN
      SELECT format('REVOKE ALL ON FUNCTION orchd.enqueue FROM %s', ${grantee})
      FROM pg_proc, ${PRIVILEGES} WHERE oid = to_regproc('orchd.enqueue')
    LOOP EXECUTE change; END LOOP;
    FOR change IN
      SELECT format('GRANT EXECUTE ON FUNCTION orchd.enqueue TO %s %s', ${grantee}, CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END)
      FROM pg_proc, ${PRIVILEGES} WHERE oid = earlier
    LOOP EXECUTE change; END LOOP;
  END IF;
END;`;

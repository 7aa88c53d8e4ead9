-- A pg_dump of schema-2.sql after its upgrade to version 3.

SET check_function_bodies = false;

CREATE SCHEMA golden;

CREATE FUNCTION golden.check_job(of_id text, of_created_at bigint, OUT is_done boolean, OUT changed_queue text, OUT deleted integer) RETURNS record
    LANGUAGE plpgsql
    AS $$
DECLARE
  found_job record;
BEGIN
  is_done := true;
  deleted := 0;
  SELECT epoch, state, waits_for INTO found_job FROM golden.job WHERE id = of_id AND created_at = of_created_at;
  IF NOT FOUND THEN
    -- A locked value belongs to a child that is finishing, and its transaction writes another hint.
    DELETE FROM golden.saved WHERE ctid = ANY (ARRAY(
      SELECT ctid FROM golden.saved WHERE job_id = of_id AND job_created_at = of_created_at LIMIT 5000 FOR UPDATE SKIP LOCKED
    ));
    GET DIAGNOSTICS deleted = ROW_COUNT;
    is_done := deleted < 5000;
    RETURN;
  END IF;
  IF found_job.state <> 'delayed' OR found_job.waits_for IS DISTINCT FROM 'children' THEN RETURN; END IF;

  -- The scan starts at the newest child, because the index entries of the oldest ones are usually dead.
  PERFORM FROM golden.job WHERE parent = of_id AND parent_created_at = of_created_at AND finished_at IS NULL ORDER BY id DESC LIMIT 1;
  IF FOUND THEN RETURN; END IF;

  PERFORM FROM golden.job WHERE id = of_id AND epoch = found_job.epoch AND waits_for = 'children' AND finished_at IS NULL
  FOR NO KEY UPDATE SKIP LOCKED;
  is_done := FOUND;
  IF is_done THEN
    UPDATE golden.job SET state = 'ready', turn = nextval('golden.tick') WHERE id = of_id RETURNING queue INTO changed_queue;
  END IF;
END $$;

CREATE FUNCTION golden.next_in_group(of_queue text, of_key text, OUT is_done boolean, OUT ids text[]) RETURNS record
    LANGUAGE plpgsql
    AS $$
DECLARE
  waiting NO SCROLL CURSOR FOR SELECT id, turn, grp_limit FROM golden.job WHERE queue = of_queue AND grp = of_key AND finished_at IS NULL AND (CASE
    WHEN job.state IN ('ready', 'active') THEN 'slot'
    WHEN job.waits_for = 'group' THEN 'wait'
    WHEN job.grp_limit = 1 AND job.waits_for IS NULL AND job.started_at IS NOT NULL THEN 'slot'
    ELSE 'none' END) = 'wait' ORDER BY priority DESC, turn;
  head record;
  taken int;
BEGIN
  is_done := true;
  ids := '{}';
  OPEN waiting;
  LOOP
    FETCH waiting INTO head;
    EXIT WHEN NOT FOUND;
    IF taken IS NULL THEN
      -- One statement counts both kinds of holders, so that it cannot miss a job that changes from one kind to the other.
      SELECT count(*) + CASE WHEN starts_with(of_key, 'orchd:debounce:')
        THEN (SELECT count(*) FROM golden.job WHERE queue = of_queue AND grp = of_key AND finished_at IS NULL AND (CASE
    WHEN job.state IN ('ready', 'active') THEN 'slot'
    WHEN job.waits_for = 'group' THEN 'wait'
    WHEN job.grp_limit = 1 AND job.waits_for IS NULL AND job.started_at IS NOT NULL THEN 'slot'
    ELSE 'none' END) = 'none' AND (job.waits_for = 'children' AND job.started_at IS NOT NULL AND job.grp_limit = 1 AND starts_with(job.grp, 'orchd:debounce:'))) ELSE 0 END
      INTO taken FROM golden.job WHERE queue = of_queue AND grp = of_key AND finished_at IS NULL AND (CASE
    WHEN job.state IN ('ready', 'active') THEN 'slot'
    WHEN job.waits_for = 'group' THEN 'wait'
    WHEN job.grp_limit = 1 AND job.waits_for IS NULL AND job.started_at IS NOT NULL THEN 'slot'
    ELSE 'none' END) = 'slot';
    END IF;
    EXIT WHEN taken + cardinality(ids) >= head.grp_limit;
    PERFORM FROM golden.job WHERE id = head.id AND turn = head.turn FOR NO KEY UPDATE SKIP LOCKED; -- A cancellation changes the turn.
    is_done := FOUND;
    EXIT WHEN NOT is_done;
    ids := ids || head.id;
  END LOOP;
  CLOSE waiting;
END $$;

CREATE FUNCTION golden.on_delete() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$
BEGIN
  INSERT INTO golden.hint SELECT 'job', created_at, id FROM deleted
  WHERE (SELECT true FROM golden.saved WHERE job_id = deleted.id AND job_created_at = deleted.created_at LIMIT 1)
    OR (SELECT true FROM golden.job WHERE parent = deleted.id AND parent_created_at = deleted.created_at AND finished_at IS NULL LIMIT 1);
  RETURN NULL;
END $$;

CREATE FUNCTION golden.on_state_change() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
  too_large boolean;
BEGIN
  IF NEW.state = 'active' THEN RETURN NULL; END IF;
  IF NEW.state = 'ready' THEN
    IF OLD.state = 'active' OR (OLD.state = 'delayed' AND OLD.waits_for = 'group' AND NEW.waits_for IS NULL) THEN
      NULL; -- The job keeps its slot, or has just been admitted.
    ELSIF NEW.waits_for IN ('group', 'key') THEN -- An operator promoted the job, but it cannot skip this wait.
      UPDATE golden.job SET state = 'delayed', turn = OLD.turn, real_run_at = least(real_run_at, (date_part('epoch', clock_timestamp()) * 1000)::bigint) WHERE id = NEW.id;
    ELSIF NEW.grp IS NOT NULL AND (OLD.finished_at IS NOT NULL OR ((CASE
    WHEN OLD.state IN ('ready', 'active') THEN 'slot'
    WHEN OLD.waits_for = 'group' THEN 'wait'
    WHEN OLD.grp_limit = 1 AND OLD.waits_for IS NULL AND OLD.started_at IS NOT NULL THEN 'slot'
    ELSE 'none' END) <> 'slot' AND (OLD.waits_for = 'children' AND OLD.started_at IS NOT NULL AND OLD.grp_limit = 1 AND starts_with(OLD.grp, 'orchd:debounce:')) IS NOT TRUE)) THEN
      UPDATE golden.job SET state = 'delayed', waits_for = 'group', real_run_at = least(run_at, (date_part('epoch', clock_timestamp()) * 1000)::bigint), run_at = 253402300799000,
        unique_key = CASE WHEN OLD.state <> 'dead' THEN unique_key END, turn = turn -- Fires this trigger again, which writes the hint.
      WHERE id = NEW.id;
    ELSIF NEW.waits_for = 'children' THEN
      UPDATE golden.job SET waits_for = NULL, run_at = least(run_at, (date_part('epoch', clock_timestamp()) * 1000)::bigint) WHERE id = NEW.id;
    ELSIF OLD.state = 'dead' AND NEW.unique_key IS NOT NULL THEN
      UPDATE golden.job SET unique_key = NULL WHERE id = NEW.id;
    END IF;
    RETURN NULL;
  END IF;
  IF NEW.grp IS NOT NULL THEN
    INSERT INTO golden.hint VALUES ('group', NEW.queue, NEW.grp);
  END IF;
  IF NEW.state = 'delayed' AND NEW.waits_for = 'children' THEN
    INSERT INTO golden.hint VALUES ('job', NEW.created_at, NEW.id);
  ELSIF NEW.parent IS NOT NULL AND NEW.finished_at IS NOT NULL THEN
    -- The escape character of text-codec.ts does not count towards the size.
    too_large := coalesce(octet_length(replace(NEW.result, chr(16), '')) > 65536, false);
    INSERT INTO golden.saved VALUES (NEW.parent, NEW.parent_created_at, 'outcomes', NEW.id, NEW.state,
      CASE WHEN NEW.state = 'dead' THEN NEW.error_message WHEN NOT too_large THEN NEW.result END, too_large)
    ON CONFLICT ON CONSTRAINT saved_pkey DO UPDATE SET state = excluded.state, text = excluded.text, omitted = excluded.omitted;
    INSERT INTO golden.hint VALUES ('job', NEW.parent_created_at, NEW.parent);
  END IF;
  IF (NEW.state = 'done' AND coalesce(NEW.emptied, NEW.remove_on_done)) OR (NEW.state = 'dead' AND coalesce(NEW.emptied, NEW.remove_on_dead)) THEN
    IF NEW.parent IS NULL AND NEW.dedupe_key IS NULL THEN
      DELETE FROM golden.job WHERE id = NEW.id;
    ELSE -- The record prevents a duplicate, and keeps a result that is too large for the outcome (R27).
      UPDATE golden.job SET emptied = true, payload = 'null', result = CASE WHEN too_large THEN result END, progress = NULL, log = '{}'
      WHERE id = NEW.id;
      DELETE FROM golden.saved WHERE job_id = NEW.id AND job_created_at = NEW.created_at;
    END IF;
  END IF;
  RETURN NULL;
END $$;

CREATE FUNCTION golden.reconcile(mark bigint DEFAULT 0, OUT has_more boolean, OUT queues text[]) RETURNS record
    LANGUAGE plpgsql
    SET enable_sort TO 'off'
    AS $$
DECLARE
  taken record;
  next golden.hint;
  key_step record;
  job_step record;
  group_step record;
  postponed golden.hint[] := '{}';
  blocked_keys text[] := '{}';
  deleted int := 0;
  admitted text[] := '{}';
BEGIN
  has_more := false;
  queues := '{}';
  PERFORM FROM golden.hint WHERE id >= mark ORDER BY id LIMIT 1;
  IF NOT FOUND THEN RETURN; END IF;
  -- The statement that promotes due jobs takes the same lock.
  PERFORM pg_advisory_xact_lock(hashtextextended('golden.promote', 0));

  -- Groups come last, because these jobs may join a wait queue.
  taken := golden.take_hints(false, mark);
  has_more := taken.has_more;
  FOREACH next IN ARRAY taken.hints LOOP
    IF deleted >= 5000 OR next.scope = ANY (blocked_keys) THEN
      postponed := postponed || next;
    ELSIF next.kind = 'key' THEN
      key_step := golden.resolve_key(next.subject);
      queues := queues || key_step.changed_queue;
      CONTINUE WHEN key_step.is_done;
      postponed := postponed || next;
      -- Later requests for the key must not overtake this one, or an older payload would win.
      blocked_keys := blocked_keys || next.scope;
    ELSE
      job_step := golden.check_job(next.subject, next.scope::bigint);
      queues := queues || job_step.changed_queue;
      deleted := deleted + job_step.deleted;
      IF NOT job_step.is_done THEN postponed := postponed || next; END IF;
    END IF;
  END LOOP;

  taken := golden.take_hints(true, mark);
  FOREACH next IN ARRAY taken.hints LOOP
    IF cardinality(admitted) >= 5000 THEN
      postponed := postponed || next;
      CONTINUE;
    END IF;
    group_step := golden.next_in_group(next.scope, next.subject);
    IF NOT group_step.is_done THEN postponed := postponed || next; END IF;
    IF cardinality(group_step.ids) > 0 THEN queues := queues || next.scope; END IF;
    admitted := admitted || group_step.ids;
  END LOOP;
  WITH turns AS MATERIALIZED (SELECT id, nextval('golden.tick') AS turn FROM unnest(admitted) AS id)
  UPDATE golden.job SET state = 'ready', waits_for = NULL, run_at = real_run_at, real_run_at = NULL, turn = turns.turn
  FROM turns WHERE job.id = ANY (ARRAY[turns.id]);

  INSERT INTO golden.hint SELECT * FROM unnest(postponed);
  has_more := has_more OR taken.has_more OR greatest(deleted, cardinality(admitted)) >= 5000;
  queues := ARRAY(SELECT DISTINCT unnest(array_remove(queues, NULL)));
END $$;

CREATE FUNCTION golden.resolve_key(request_id text, OUT is_done boolean, OUT changed_queue text) RETURNS record
    LANGUAGE plpgsql
    SET lock_timeout TO '100ms'
    AS $$
DECLARE
  request golden.job;
  key_holder record;
BEGIN
  SELECT * INTO request FROM golden.job WHERE id = request_id FOR NO KEY UPDATE SKIP LOCKED;
  is_done := FOUND OR NOT EXISTS (SELECT FROM golden.job WHERE id = request_id);
  IF request.state IS DISTINCT FROM 'delayed' OR request.waits_for IS DISTINCT FROM 'key' THEN RETURN; END IF;

  SELECT id, started_at INTO key_holder FROM golden.job WHERE type = request.type AND unique_key = request.unique_key AND job.unique_key IS NOT NULL AND job.finished_at IS NULL AND (CASE
  WHEN job.started_at IS NULL THEN job.waits_for IS DISTINCT FROM 'key'
  ELSE job.unique_until = 'finished' AND job.starts > 0 END);
  IF NOT FOUND THEN
    BEGIN
      UPDATE golden.job SET state = CASE WHEN real_run_at > (date_part('epoch', clock_timestamp()) * 1000)::bigint THEN 'delayed' ELSE 'ready' END,
        waits_for = NULL, run_at = real_run_at, real_run_at = NULL, turn = nextval('golden.tick')
      WHERE id = request_id;
      changed_queue := request.queue;
    EXCEPTION WHEN unique_violation OR lock_not_available THEN
      is_done := false; -- An enqueue on one of orchd's connections is taking the key.
    END;
    RETURN;
  END IF;

  IF request.replace_ms IS NOT NULL AND key_holder.started_at IS NULL THEN
    PERFORM FROM golden.job WHERE id = key_holder.id AND coalesce(started_at, finished_at) IS NULL FOR NO KEY UPDATE SKIP LOCKED;
    is_done := FOUND;
    IF NOT is_done THEN RETURN; END IF;
    UPDATE golden.job SET payload = request.payload, meta = request.meta, run_at = CASE
      WHEN state = 'delayed' AND waits_for IS NULL THEN CASE WHEN request.run_at = 253402300799001 AND request.real_run_at < run_at THEN least(run_at, greatest(request.real_run_at, (date_part('epoch', clock_timestamp()) * 1000)::bigint)) ELSE greatest(run_at, least(request.real_run_at, created_at + request.replace_ms)) END
      ELSE run_at END
    WHERE id = key_holder.id RETURNING queue INTO changed_queue;
  END IF;
  UPDATE golden.job SET state = 'cancelled', finished_at = (date_part('epoch', clock_timestamp()) * 1000)::bigint, turn = nextval('golden.tick'), log = ARRAY['merged into ' || key_holder.id]
  WHERE id = request_id;
END $$;

CREATE SEQUENCE golden.tick
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

CREATE TABLE golden.hint (
    kind text NOT NULL,
    scope text NOT NULL,
    subject text NOT NULL,
    id bigint DEFAULT nextval('golden.tick'::regclass) NOT NULL,
    at bigint DEFAULT ((date_part('epoch'::text, clock_timestamp()) * (1000)::double precision))::bigint NOT NULL,
    attended boolean DEFAULT (NOT (current_setting('orchd_session.attends_hints'::text, true) IS DISTINCT FROM 'on'::text)) NOT NULL
)
WITH (vacuum_truncate='false');

CREATE FUNCTION golden.take_hints(of_groups boolean, mark bigint, OUT hints golden.hint[], OUT has_more boolean) RETURNS record
    LANGUAGE plpgsql
    AS $$
BEGIN
  WITH taken AS (
    DELETE FROM golden.hint
    WHERE id = ANY (ARRAY(SELECT id FROM golden.hint WHERE id >= mark AND (kind = 'group') = of_groups ORDER BY id LIMIT 1000))
    RETURNING *
  ),
  merged AS (
    SELECT kind, scope, subject, min(id) AS id, min(at) AS at, bool_and(attended) AS attended, count(*) AS copies
    FROM taken GROUP BY kind, scope, subject
  )
  SELECT coalesce(array_agg((kind, scope, subject, id, at, attended)::golden.hint ORDER BY id), '{}'),
    coalesce(sum(copies), 0) = 1000
  INTO hints, has_more FROM merged;
END $$;

CREATE TABLE golden.job (
    id text NOT NULL COLLATE pg_catalog."C",
    epoch bigint DEFAULT 0 NOT NULL,
    turn bigint NOT NULL,
    lease_until bigint,
    created_at bigint NOT NULL,
    run_at bigint NOT NULL,
    started_at bigint,
    finished_at bigint,
    finished_since bigint,
    error_at bigint,
    timeout_ms bigint NOT NULL,
    backoff_base bigint NOT NULL,
    backoff_cap bigint NOT NULL,
    starts integer DEFAULT 0 NOT NULL,
    attempts integer DEFAULT 0 NOT NULL,
    requeues integer DEFAULT 0 NOT NULL,
    releases integer DEFAULT 0 NOT NULL,
    max_attempts smallint NOT NULL,
    max_requeues smallint NOT NULL,
    priority smallint NOT NULL,
    cancel_requested boolean DEFAULT false NOT NULL,
    state text NOT NULL COLLATE pg_catalog."C",
    queue text NOT NULL COLLATE pg_catalog."C",
    type text NOT NULL COLLATE pg_catalog."C",
    payload text NOT NULL,
    dedupe_key text COLLATE pg_catalog."C",
    fingerprint text COLLATE pg_catalog."C",
    meta text,
    holder text,
    settle text COLLATE pg_catalog."C",
    error_code text,
    error_message text,
    error_place text,
    earlier_errors text[] DEFAULT '{}'::text[] NOT NULL,
    progress text,
    log text[] DEFAULT '{}'::text[] NOT NULL,
    result text,
    grp text COLLATE pg_catalog."C",
    grp_limit smallint,
    unique_key text COLLATE pg_catalog."C",
    unique_until text COLLATE pg_catalog."C",
    replace_ms bigint,
    parent text COLLATE pg_catalog."C",
    parent_created_at bigint,
    waits_for text COLLATE pg_catalog."C",
    real_run_at bigint,
    remove_on_done boolean,
    remove_on_dead boolean,
    emptied boolean
)
WITH (fillfactor='70');

CREATE FUNCTION golden.try_insert(jobs golden.job[]) RETURNS text
    LANGUAGE plpgsql
    SET lock_timeout TO '1s'
    AS $$
BEGIN
  INSERT INTO golden.job SELECT * FROM unnest(jobs);
  RETURN 'made';
EXCEPTION
  WHEN unique_violation THEN RETURN 'taken';
  WHEN lock_not_available OR deadlock_detected THEN RETURN 'busy';
END $$;

CREATE TABLE golden.format (
    version integer NOT NULL,
    schema_version integer DEFAULT 3 NOT NULL
);

CREATE UNLOGGED TABLE golden.handed_out (
    queue text NOT NULL COLLATE pg_catalog."C",
    at bigint NOT NULL,
    jobs integer NOT NULL,
    per_ms bigint NOT NULL
);

CREATE UNLOGGED TABLE golden.idle (
    queue text NOT NULL COLLATE pg_catalog."C",
    process text NOT NULL COLLATE pg_catalog."C",
    until bigint NOT NULL
);

CREATE TABLE golden.paused (
    queue text NOT NULL COLLATE pg_catalog."C",
    until bigint
);

CREATE TABLE golden.record (
    kind text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    text text NOT NULL,
    written_at bigint NOT NULL,
    expires_at bigint
)
WITH (fillfactor='70');

CREATE TABLE golden.saved (
    job_id text NOT NULL COLLATE pg_catalog."C",
    job_created_at bigint NOT NULL,
    kind text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL COLLATE pg_catalog."C",
    state text COLLATE pg_catalog."C",
    text text,
    omitted boolean DEFAULT false NOT NULL
);

CREATE TABLE golden.schedule (
    name text NOT NULL COLLATE pg_catalog."C",
    text text NOT NULL,
    due_at bigint
);

INSERT INTO golden.format VALUES (2, 3);

INSERT INTO golden.job VALUES ('done', 1798258776660350, 1798258776660351, NULL, 1798258776690, 1798258776690, 1798258776695, 1798258776697, NULL, NULL, 5000, 1, 2, 1, 0, 0, 0, 5, 10, 9, false, 'done', 'mail', 'send', 'é🙂 0 1 '' \', 'key', 'print', '{"tenant":"acme"}', 'web-1', NULL, NULL, NULL, NULL, '{}', NULL, '{}', 'result', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('dead', 1798258776660355, 1798258776660356, NULL, 1798258776699, 1798258776711, 1798258776714, 1798258776716, NULL, 1798258776716, 0, 10, 60000, 2, 2, 0, 0, 5, 10, 5, false, 'dead', 'mail', 'send', '{"to":"dead"}', NULL, NULL, NULL, 'web-1', 'SHOVfmQnwhUQzLTUuIMbYY', 'failed', 'second', 'mail.js:12', '{"1798258776711	timeout		first"}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('active', 1798258776660358, 1798258776660357, 4954018776725, 1798258776717, 1798258776717, 1798258776717, NULL, NULL, NULL, 0, 10, 60000, 1, 0, 0, 0, 5, 10, 5, false, 'active', 'mail', 'send', '{"to":"active"}', NULL, NULL, NULL, 'web-1', NULL, NULL, NULL, NULL, '{}', '{"percent":50,"note":"half"}', '{"a line"}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('cancelled', 0, 1798258776660360, NULL, 1798258776726, 1798258776726, NULL, 1798258776728, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'cancelled', 'mail', 'send', '{"to":"cancelled"}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('delayed', 0, 1798258776660361, NULL, 1798258776729, 4954018776729, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'delayed', 'mail', 'send', '{"to":"delayed"}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('finished-child', 1798258776660365, 1798258776660366, NULL, 1798258776737, 1798258776737, 1798258776743, 1798258776744, NULL, NULL, 0, 10, 60000, 1, 0, 0, 0, 5, 10, 5, false, 'done', 'mail', 'send', '{"to":"finished-child"}', NULL, NULL, NULL, 'web-1', NULL, NULL, NULL, NULL, '{}', NULL, '{}', 'outcome', NULL, NULL, NULL, NULL, NULL, 'parent', 1798258776729, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('child', 0, 1798258776660368, NULL, 1798258776751, 1798258776751, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'ready', 'mail', 'send', '{"to":"child"}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, 'parent', 1798258776729, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('parent', 1798258776660363, 1798258776660369, NULL, 1798258776729, 4954018776754, 1798258776730, NULL, NULL, NULL, 0, 10, 60000, 1, 0, 0, 1, 5, 10, 5, false, 'delayed', 'mail', 'send', '{"to":"parent"}', NULL, NULL, NULL, 'web-1', '5fhjLwoV+IkiIdAqHYqBde', NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, 'children', NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('holder', 0, 1798258776660373, NULL, 1798258776756, 1798258776756, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'ready', 'mail', 'send', '{"to":"holder"}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, 'acme', 1, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('parked', 0, 1798258776660374, NULL, 1798258776764, 253402300799000, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'delayed', 'mail', 'send', '{"to":"parked"}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, 'acme', 1, NULL, NULL, NULL, NULL, NULL, 'group', 1798258776764, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('01a2b093-5abd-7719-b1c7-700c0ab2bcc1', 0, 1798258776660376, NULL, 1798258776768, 1798258776768, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'ready', 'mail', 'send', '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, 'key', 'started', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('ready', 0, 1798258776660377, NULL, 1798258776769, 1798258776769, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'ready', 'mail', 'send', '{"to":"ready"}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('removable', 0, 1798267993105063, NULL, 1798267993214, 1798267993214, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'ready', 'kept', 'send', '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, true, true, NULL);
INSERT INTO golden.job VALUES ('emptied', 1798267993105064, 1798267993105065, NULL, 1798267993214, 1798267993214, 1798267993261, 1798267993277, NULL, NULL, 0, 10, 60000, 1, 0, 0, 0, 5, 10, 5, false, 'done', 'kept', 'send', 'null', 'emptied', NULL, NULL, 'golden', NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, true, NULL, true);

INSERT INTO golden.paused VALUES ('paused', NULL);
INSERT INTO golden.paused VALUES ('timed', 4951867993295);

INSERT INTO golden.record VALUES ('golden', 'name', 'text', 1798267993308, NULL);

INSERT INTO golden.saved VALUES ('parent', 1798258776729, 'steps', 'step', NULL, 'value', false);
INSERT INTO golden.saved VALUES ('parent', 1798258776729, 'outcomes', 'finished-child', 'done', 'outcome', false);

INSERT INTO golden.schedule VALUES ('nightly', 'opaque', 4102444800000);

SELECT pg_catalog.setval('golden.tick', 1798267993105065, true);

ALTER TABLE ONLY golden.format
    ADD CONSTRAINT format_pkey PRIMARY KEY (version);

ALTER TABLE ONLY golden.hint
    ADD CONSTRAINT hint_pkey PRIMARY KEY (id);

ALTER TABLE ONLY golden.idle
    ADD CONSTRAINT idle_pkey PRIMARY KEY (queue, process);

ALTER TABLE ONLY golden.job
    ADD CONSTRAINT job_pkey PRIMARY KEY (id);

ALTER TABLE ONLY golden.paused
    ADD CONSTRAINT paused_pkey PRIMARY KEY (queue);

ALTER TABLE ONLY golden.record
    ADD CONSTRAINT record_pkey PRIMARY KEY (kind, name);

ALTER TABLE ONLY golden.saved
    ADD CONSTRAINT saved_pkey PRIMARY KEY (job_id, job_created_at, kind, name);

ALTER TABLE ONLY golden.schedule
    ADD CONSTRAINT schedule_pkey PRIMARY KEY (name);

CREATE INDEX handed_out_at ON golden.handed_out USING btree (queue, at);

CREATE INDEX job_child ON golden.job USING btree (parent, parent_created_at, id) WHERE ((parent IS NOT NULL) AND (finished_at IS NULL));

CREATE INDEX job_dead ON golden.job USING btree (turn) WHERE (state = 'dead'::text);

CREATE INDEX job_dead_id ON golden.job USING btree (id) WHERE (state = 'dead'::text);

CREATE INDEX job_delayed ON golden.job USING btree (run_at, turn) WHERE (state = 'delayed'::text);

CREATE INDEX job_finished ON golden.job USING btree (turn) WHERE (state = ANY (ARRAY['done'::text, 'cancelled'::text]));

CREATE INDEX job_group ON golden.job USING btree (queue, grp, (
CASE
    WHEN (state = ANY (ARRAY['ready'::text, 'active'::text])) THEN 'slot'::text
    WHEN (waits_for = 'group'::text) THEN 'wait'::text
    WHEN ((grp_limit = 1) AND (waits_for IS NULL) AND (started_at IS NOT NULL)) THEN 'slot'::text
    ELSE 'none'::text
END), priority DESC, turn) WHERE ((grp IS NOT NULL) AND (finished_at IS NULL));

CREATE UNIQUE INDEX job_key ON golden.job USING btree (dedupe_key) WHERE (dedupe_key IS NOT NULL);

CREATE INDEX job_leased ON golden.job USING btree (epoch, queue) WHERE (state = 'active'::text);

CREATE INDEX job_ready ON golden.job USING btree (queue, type, priority DESC, turn) WHERE (state = 'ready'::text);

CREATE UNIQUE INDEX job_unique ON golden.job USING btree (type, unique_key) WHERE ((unique_key IS NOT NULL) AND (finished_at IS NULL) AND
CASE
    WHEN (started_at IS NULL) THEN (waits_for IS DISTINCT FROM 'key'::text)
    ELSE ((unique_until = 'finished'::text) AND (starts > 0))
END);

CREATE INDEX schedule_due ON golden.schedule USING btree (due_at);

CREATE TRIGGER on_delete AFTER DELETE ON golden.job REFERENCING OLD TABLE AS deleted FOR EACH STATEMENT EXECUTE FUNCTION golden.on_delete();

CREATE TRIGGER on_state_change AFTER UPDATE OF turn ON golden.job FOR EACH ROW WHEN (((COALESCE(new.grp, new.parent, new.waits_for, new.unique_key) IS NOT NULL) OR COALESCE(new.remove_on_done, new.remove_on_dead, new.emptied))) EXECUTE FUNCTION golden.on_state_change();

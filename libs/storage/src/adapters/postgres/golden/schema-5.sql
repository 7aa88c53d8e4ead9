-- A pg_dump of schema-4.sql after its upgrade to version 5, and after the features of that version were used.

SET check_function_bodies = false;

CREATE SCHEMA golden;

CREATE FUNCTION golden.borrow_slot(parent_id text, of_queue text, of_key text) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
DECLARE
  own_group text := of_queue || ' ' || of_key;
  above record;
  has_lenders boolean := false;
  path text[] := '{}';
  unlent int[] := '{}'; -- For each job of the path, the group in which it may yet lend its slot.
  stored int[];
  summary int[] := '{}';
BEGIN
  SELECT id, created_at, parent, parent_created_at, grp_keep, queue || ' ' || grp AS group_name INTO above FROM golden.job WHERE id = parent_id;
  WHILE FOUND LOOP
    IF cardinality(path) >= 8 THEN
      SELECT text::int[] INTO stored FROM golden.record WHERE kind = 'unlent' AND name = above.id || ' ' || above.created_at;
      IF hashtext(own_group) <> ALL (stored) THEN
        summary := stored;
        EXIT;
      END IF;
    END IF;
    path := path || (above.id || ' ' || above.created_at);
    unlent := unlent || CASE WHEN above.grp_keep AND above.group_name <> own_group THEN hashtext(above.group_name) END;
    IF above.group_name = own_group THEN
      IF above.grp_keep THEN
        INSERT INTO golden.hint VALUES ('lend', above.created_at, above.id);
        has_lenders := true;
      END IF;
      EXIT WHEN cardinality(path) < 16; -- The enqueue of this ancestor has covered the jobs above it.
    END IF;
    SELECT id, created_at, parent, parent_created_at, grp_keep, queue || ' ' || grp AS group_name INTO above FROM golden.job
    WHERE id = above.parent AND created_at = above.parent_created_at;
  END LOOP;

  -- Summaries are only a cache, so writing them must neither wait for another writer nor cause a serialization failure.
  IF cardinality(path) < 16 OR current_setting('transaction_isolation') <> 'read committed' THEN RETURN has_lenders; END IF;
  IF NOT pg_try_advisory_xact_lock(hashtextextended('golden.unlent', 0)) THEN RETURN has_lenders; END IF;
  FOR distance IN REVERSE cardinality(path)..8 LOOP
    IF unlent[distance] IS NOT NULL AND unlent[distance] <> ALL (summary) THEN summary := summary || unlent[distance]; END IF;
    EXIT WHEN cardinality(summary) > 100;
    CONTINUE WHEN distance % 8 <> 0 OR distance + 8 > cardinality(path);
    INSERT INTO golden.record SELECT 'unlent', path[distance], summary::text, now, now + 86400000 FROM (SELECT (date_part('epoch', clock_timestamp()) * 1000)::bigint AS now) AS clock
    ON CONFLICT (kind, name) DO UPDATE SET text = excluded.text, written_at = excluded.written_at, expires_at = excluded.expires_at;
  END LOOP;
  RETURN has_lenders;
END $$;

CREATE FUNCTION golden.check_job(of_id text, of_created_at bigint, OUT is_done boolean, OUT changed_queue text, OUT deleted integer) RETURNS record
    LANGUAGE plpgsql
    AS $$
DECLARE
  found_job record;
BEGIN
  is_done := true;
  deleted := 0;
  SELECT epoch, state, waits_for, signals_seen INTO found_job FROM golden.job WHERE id = of_id AND created_at = of_created_at;
  IF NOT FOUND THEN
    -- A locked value belongs to a child that is finishing, and its transaction writes another hint.
    DELETE FROM golden.saved WHERE ctid = ANY (ARRAY(
      SELECT ctid FROM golden.saved WHERE job_id = of_id AND job_created_at = of_created_at LIMIT 5000 FOR UPDATE SKIP LOCKED
    ));
    GET DIAGNOSTICS deleted = ROW_COUNT;
    is_done := deleted < 5000;
    RETURN;
  END IF;
  IF found_job.state <> 'delayed' OR found_job.waits_for IS DISTINCT FROM 'children' OR found_job.signals_seen = -1 THEN RETURN; END IF;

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

CREATE FUNCTION golden.check_signals(of_id text, of_created_at bigint, OUT is_done boolean, OUT changed_queue text, OUT deleted integer) RETURNS record
    LANGUAGE plpgsql
    AS $$
DECLARE
  found_job record;
  signal_name text;
  received int := 0;
BEGIN
  deleted := 0;
  is_done := golden.pin_job(of_id); -- A removal that has not committed yet may have missed the signal.
  IF NOT is_done THEN RETURN; END IF;
  SELECT epoch, state, emptied, awaited_signal, signals_seen INTO found_job FROM golden.job WHERE id = of_id AND created_at = of_created_at;
  IF NOT FOUND OR found_job.emptied THEN
    DELETE FROM golden.saved WHERE job_id = of_id AND job_created_at = of_created_at AND kind = 'signals';
    GET DIAGNOSTICS deleted = ROW_COUNT;
    RETURN;
  END IF;
  IF found_job.state <> 'delayed' OR found_job.awaited_signal IS NULL THEN RETURN; END IF;

  FOREACH signal_name IN ARRAY string_to_array(found_job.awaited_signal, ',') LOOP
    received := received + (SELECT count(*) FROM golden.saved WHERE job_id = of_id AND job_created_at = of_created_at AND kind = 'signals' AND saved.name > signal_name || ' ' AND saved.name < signal_name || '!');
  END LOOP;
  -- Concurrent transactions can exceed the limit, but a worker never reports more than the limit as seen.
  IF least(received, 1000) <= found_job.signals_seen THEN RETURN; END IF;
  PERFORM FROM golden.job WHERE id = of_id AND epoch = found_job.epoch AND awaited_signal IS NOT NULL AND finished_at IS NULL
  FOR NO KEY UPDATE SKIP LOCKED;
  is_done := FOUND;
  IF is_done THEN
    UPDATE golden.job SET state = 'ready', turn = nextval('golden.tick') WHERE id = of_id RETURNING queue INTO changed_queue;
  END IF;
END $$;

CREATE FUNCTION golden.enqueue(type text, payload jsonb DEFAULT NULL::jsonb, queue text DEFAULT NULL::text, priority integer DEFAULT NULL::integer, delay interval DEFAULT NULL::interval, run_at timestamp with time zone DEFAULT NULL::timestamp with time zone, max_attempts integer DEFAULT NULL::integer, max_requeues integer DEFAULT NULL::integer, timeout interval DEFAULT NULL::interval, backoff_base interval DEFAULT NULL::interval, backoff_cap interval DEFAULT NULL::interval, id text DEFAULT NULL::text, dedupe_key text DEFAULT NULL::text, meta jsonb DEFAULT NULL::jsonb, group_key text DEFAULT NULL::text, group_limit integer DEFAULT NULL::integer, unique_key text DEFAULT NULL::text, unique_until text DEFAULT NULL::text, replace_within interval DEFAULT NULL::interval, remove_on_done boolean DEFAULT NULL::boolean, remove_on_dead boolean DEFAULT NULL::boolean, keep_slot boolean DEFAULT NULL::boolean) RETURNS text
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $_$
DECLARE
  payload_text text := coalesce(payload::text, 'null');
  exact_text text := payload_text;
  problem text := CASE
    WHEN type IS NULL THEN 'type: must not be NULL'
    WHEN (octet_length(type) > 128 OR type COLLATE "C" !~ '^[A-Za-z][A-Za-z0-9_.:-]*$') THEN 'type: must match ^[A-Za-z][A-Za-z0-9_.:-]{0,127}$'
    WHEN (octet_length(queue) > 64 OR queue COLLATE "C" !~ '^[A-Za-z0-9][A-Za-z0-9_-]*$') THEN 'queue: must match ^[A-Za-z0-9][A-Za-z0-9_-]{0,63}$'
    WHEN (octet_length(id) > 128 OR id COLLATE "C" !~ '^[A-Za-z0-9][A-Za-z0-9_.:-]*$') THEN 'id: must match ^[A-Za-z0-9][A-Za-z0-9_.:-]{0,127}$'
    WHEN octet_length(payload_text) > 16777216 THEN 'payload: must not exceed 16777216 bytes'
    WHEN length(payload_text) > 2000 AND payload @? 'strict $.**{1000} ? (@.type() == "array" || @.type() == "object")' THEN 'payload: must not have more than 1000 levels'
    WHEN priority NOT BETWEEN 0 AND 9 THEN 'priority: must be 0..9'
    WHEN max_attempts NOT BETWEEN 1 AND 1000 THEN 'max_attempts: must be 1..1000'
    WHEN max_requeues NOT BETWEEN 0 AND 1000 THEN 'max_requeues: must be 0..1000'
    WHEN group_limit NOT BETWEEN 1 AND 1000 THEN 'group_limit: must be 1..1000'
    WHEN extract(epoch FROM delay) NOT BETWEEN 0 AND 3155760000 THEN 'delay: must be between 0 and 100 years'
    WHEN extract(epoch FROM timeout) NOT BETWEEN 0 AND 3155760000 THEN 'timeout: must be between 0 and 100 years'
    WHEN extract(epoch FROM backoff_base) NOT BETWEEN 0 AND 3155760000 THEN 'backoff_base: must be between 0 and 100 years'
    WHEN extract(epoch FROM backoff_cap) NOT BETWEEN 0 AND 3155760000 THEN 'backoff_cap: must be between 0 and 100 years'
    WHEN extract(epoch FROM replace_within) NOT BETWEEN 0 AND 3155760000 THEN 'replace_within: must be between 0 and 100 years'
    WHEN ceil(extract(epoch FROM run_at) * 1000) NOT BETWEEN 0 AND 9007199254740991 THEN 'run_at: must be a finite time in 1970 or later'
    WHEN dedupe_key = '' OR (octet_length(dedupe_key) > 255 AND length(regexp_replace(left(dedupe_key, 256) COLLATE "C", '[' || chr(65536) || '-' || chr(1114111) || ']', '..', 'g')) > 255) THEN 'dedupe_key: must have 1..255 characters'
    WHEN group_key = '' OR (octet_length(group_key) > 255 AND length(regexp_replace(left(group_key, 256) COLLATE "C", '[' || chr(65536) || '-' || chr(1114111) || ']', '..', 'g')) > 255) THEN 'group_key: must have 1..255 characters'
    WHEN unique_key = '' OR (octet_length(unique_key) > 255 AND length(regexp_replace(left(unique_key, 256) COLLATE "C", '[' || chr(65536) || '-' || chr(1114111) || ']', '..', 'g')) > 255) THEN 'unique_key: must have 1..255 characters'
    WHEN starts_with(group_key COLLATE "C", 'orchd:') THEN 'group_key: must not start with orchd:'
    WHEN starts_with(unique_key COLLATE "C", 'orchd:') THEN 'unique_key: must not start with orchd:'
    WHEN unique_until NOT IN ('started', 'finished') THEN 'unique_until: must be one of started, finished'
    WHEN jsonb_typeof(meta) <> 'object' THEN 'meta: must be an object of strings'
    WHEN num_nonnulls(run_at, delay) = 2 THEN 'run_at: cannot be combined with delay'
    WHEN num_nonnulls(unique_key, id) = 2 THEN 'unique_key: cannot be combined with id'
    WHEN num_nonnulls(unique_key, dedupe_key) = 2 THEN 'unique_key: cannot be combined with dedupe_key'
    WHEN group_limit IS NOT NULL AND group_key IS NULL THEN 'group_limit: requires group_key'
    WHEN keep_slot AND group_key IS NULL THEN 'keep_slot: requires group_key'
    WHEN unique_until IS NOT NULL AND unique_key IS NULL THEN 'unique_until: requires unique_key'
    WHEN replace_within IS NOT NULL AND unique_key IS NULL THEN 'replace_within: requires unique_key'
  END;
  micros bigint := extract(epoch FROM clock_timestamp()) * 1000000;
  -- A UUIDv7 with the fraction of the millisecond after the version (RFC 9562, section 6.2, method 3).
  job_id text := coalesce(id, (lpad(to_hex(micros / 1000), 12, '0') || '7' || lpad(to_hex(micros % 1000 * 4), 3, '0') ||
    right(replace(gen_random_uuid()::text, '-', ''), 16))::uuid::text);
  request jsonb;
  request_hash text;
  explicit_hash text;
  insert_kind text;
  known record;
BEGIN
  IF problem IS NULL AND meta IS NOT NULL THEN
    problem := CASE
    WHEN (SELECT count(*) FROM jsonb_object_keys(meta)) > 16 THEN 'meta: must not have more than 16 entries'
    WHEN EXISTS (SELECT FROM jsonb_each(meta) WHERE jsonb_typeof(value) <> 'string') THEN 'meta: must be an object of strings'
    WHEN EXISTS (SELECT FROM jsonb_each(meta) WHERE (octet_length(key) > 64 OR key COLLATE "C" !~ '^[A-Za-z][A-Za-z0-9_.:-]*$')) THEN 'meta: must have names that match ^[A-Za-z][A-Za-z0-9_.:-]{0,63}$'
    WHEN EXISTS (SELECT FROM jsonb_each(meta) WHERE (octet_length((value #>> '{}')) > 512 AND length(regexp_replace(left((value #>> '{}'), 513) COLLATE "C", '[' || chr(65536) || '-' || chr(1114111) || ']', '..', 'g')) > 512)) THEN 'meta: must not have values of more than 512 characters'
  END;
  END IF;
  IF problem IS NULL THEN
    IF payload @? 'strict $.** ? (@.type() == "number" && @.abs() > 9007199254740991)' THEN
      exact_text := (
      SELECT string_agg(CASE
        WHEN token !~ '^-?[0-9]{16,}$' THEN token
        WHEN abs(token::numeric) <= 9007199254740991 THEN token
        WHEN abs(token::numeric) NOT BETWEEN 18446744073709551617 AND 1.7976931348623157e+308 THEN '"' || token || '"'
        WHEN token::float8::text::numeric = token::numeric THEN token
        ELSE '"' || token || '"' END, '' ORDER BY place)
      FROM regexp_matches(payload_text COLLATE "C", $re$"(?:[^"\\]|\\.)*"|[0-9.-]+|[^"0-9.-]+$re$, 'g') WITH ORDINALITY AS found (parts, place),
        LATERAL (SELECT parts[1] AS token) AS part);
      problem := CASE
    WHEN octet_length(exact_text) > 16777216 THEN 'payload: must not exceed 16777216 bytes'
  END;
    END IF;
  END IF;
  IF problem IS NOT NULL THEN
    RAISE invalid_parameter_value USING MESSAGE = 'golden.enqueue: ' || problem;
  END IF;

  request := jsonb_strip_nulls(jsonb_build_object(
    'type', type, 'payload', payload_text, 'queue', coalesce(queue, 'default'), 'priority', coalesce(priority, 5),
    'delay', coalesce(ceil(extract(epoch FROM delay) * 1000), 0), 'due_at', ceil(extract(epoch FROM run_at) * 1000),
    'max_requeues', coalesce(max_requeues, 10), 'timeout_ms', coalesce(ceil(extract(epoch FROM timeout) * 1000), 0),
    'max_attempts', coalesce(max_attempts, 12),
    'backoff_base', coalesce(ceil(extract(epoch FROM backoff_base) * 1000), 1000), 'backoff_cap', coalesce(ceil(extract(epoch FROM backoff_cap) * 1000), 3600000),
    'dedupe_key', replace(dedupe_key COLLATE "C", chr(16), chr(16) || '1'),
    'grp', replace(group_key COLLATE "C", chr(16), chr(16) || '1'), 'grp_limit', CASE WHEN group_key IS NOT NULL THEN coalesce(group_limit, 1) END,
    'grp_keep', nullif(keep_slot, false),
    'unique_key', replace(unique_key COLLATE "C", chr(16), chr(16) || '1'), 'unique_until', CASE WHEN unique_key IS NOT NULL THEN coalesce(unique_until, 'finished') END,
    'replace_ms', ceil(extract(epoch FROM replace_within) * 1000), 'remove_on_done', nullif(remove_on_done, false), 'remove_on_dead', nullif(remove_on_dead, false)));
  -- A repeated request may have different metadata (R11).
  IF num_nonnulls(id, dedupe_key) > 0 THEN
    -- Stored digests have always filled in these values for omitted arguments, so they must not follow the defaults.
    request_hash := 'sql:' || encode(sha256(convert_to((request || jsonb_build_object('max_attempts', coalesce(max_attempts, 5),
    'backoff_base', coalesce(ceil(extract(epoch FROM backoff_base) * 1000), 10), 'backoff_cap', coalesce(ceil(extract(epoch FROM backoff_cap) * 1000), 60000)))::text, 'UTF8')), 'base64');
    -- A caller may also have spelled out the defaults the first time.
    explicit_hash := 'sql:' || encode(sha256(convert_to((request)::text, 'UTF8')), 'base64');
  END IF;
  -- The time of the request reaches the holder of the key together with the payload, and counts for its expiry.
  IF replace_within IS NOT NULL THEN
    IF (SELECT count(*) FROM jsonb_object_keys(meta)) < 16 THEN
      meta := coalesce(meta, '{}') || jsonb_build_object('orchd:requested', (micros / 1000)::text);
    END IF;
  END IF;
  -- The digests cover the original text of the payload, as they always have.
  request := jsonb_build_array(request ||
    jsonb_build_object('id', job_id, 'payload', exact_text, 'fingerprint', request_hash, 'meta', nullif(meta, '{}')::text));
  insert_kind := CASE WHEN num_nonnulls(group_key, unique_key) > 0 THEN 'composed' WHEN request_hash IS NULL THEN 'new' ELSE 'plain' END;
  IF insert_kind = 'composed' THEN request := jsonb_build_object('jobs', request); END IF;

  FOR try IN 1..20 LOOP -- The job that has the id or key may be deleted between the two steps.
    IF golden.insert_jobs(request::text, 1, insert_kind, false)::json -> 0 ->> 'id' IS NOT NULL THEN RETURN job_id; END IF;
    SELECT count(*) AS jobs, min(job.id) AS id, bool_and(job.fingerprint COLLATE "C" IN (request_hash, explicit_hash)) AS is_same,
      bool_or(job.id = job_id COLLATE "C") AS has_id
    INTO known FROM golden.job WHERE job.id = job_id COLLATE "C" OR job.dedupe_key = replace(enqueue.dedupe_key COLLATE "C", chr(16), chr(16) || '1');
    IF known.jobs = 1 AND known.is_same THEN RETURN known.id; END IF;
    EXIT WHEN known.jobs > 0;
  END LOOP;
  RAISE unique_violation USING MESSAGE = 'golden.enqueue: ' || CASE WHEN known.has_id THEN 'id' ELSE 'dedupe_key' END ||
    ': a different request has already created a job with the same value';
END $_$;

CREATE FUNCTION golden.enqueue_3(type text, payload jsonb DEFAULT NULL::jsonb, queue text DEFAULT NULL::text, priority integer DEFAULT NULL::integer, delay interval DEFAULT NULL::interval, run_at timestamp with time zone DEFAULT NULL::timestamp with time zone, max_attempts integer DEFAULT NULL::integer, max_requeues integer DEFAULT NULL::integer, timeout interval DEFAULT NULL::interval, backoff_base interval DEFAULT NULL::interval, backoff_cap interval DEFAULT NULL::interval, id text DEFAULT NULL::text, dedupe_key text DEFAULT NULL::text, meta jsonb DEFAULT NULL::jsonb, group_key text DEFAULT NULL::text, group_limit integer DEFAULT NULL::integer, unique_key text DEFAULT NULL::text, unique_until text DEFAULT NULL::text, replace_within interval DEFAULT NULL::interval, remove_on_done boolean DEFAULT NULL::boolean, remove_on_dead boolean DEFAULT NULL::boolean) RETURNS text
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $_$
DECLARE
  payload_text text := coalesce(payload::text, 'null');
  problem text := CASE
    WHEN type IS NULL THEN 'type: must not be NULL'
    WHEN (octet_length(type) > 128 OR type COLLATE "C" !~ '^[A-Za-z][A-Za-z0-9_.:-]*$') THEN 'type: must match ^[A-Za-z][A-Za-z0-9_.:-]{0,127}$'
    WHEN (octet_length(queue) > 64 OR queue COLLATE "C" !~ '^[A-Za-z0-9][A-Za-z0-9_-]*$') THEN 'queue: must match ^[A-Za-z0-9][A-Za-z0-9_-]{0,63}$'
    WHEN (octet_length(id) > 128 OR id COLLATE "C" !~ '^[A-Za-z0-9][A-Za-z0-9_.:-]*$') THEN 'id: must match ^[A-Za-z0-9][A-Za-z0-9_.:-]{0,127}$'
    WHEN octet_length(payload_text) > 16777216 THEN 'payload: must not exceed 16777216 bytes'
    WHEN length(payload_text) > 2000 AND payload @? 'strict $.**{1000} ? (@.type() == "array" || @.type() == "object")' THEN 'payload: must not have more than 1000 levels'
    WHEN priority NOT BETWEEN 0 AND 9 THEN 'priority: must be 0..9'
    WHEN max_attempts NOT BETWEEN 1 AND 1000 THEN 'max_attempts: must be 1..1000'
    WHEN max_requeues NOT BETWEEN 0 AND 1000 THEN 'max_requeues: must be 0..1000'
    WHEN group_limit NOT BETWEEN 1 AND 1000 THEN 'group_limit: must be 1..1000'
    WHEN extract(epoch FROM delay) NOT BETWEEN 0 AND 3155760000 THEN 'delay: must be between 0 and 100 years'
    WHEN extract(epoch FROM timeout) NOT BETWEEN 0 AND 3155760000 THEN 'timeout: must be between 0 and 100 years'
    WHEN extract(epoch FROM backoff_base) NOT BETWEEN 0 AND 3155760000 THEN 'backoff_base: must be between 0 and 100 years'
    WHEN extract(epoch FROM backoff_cap) NOT BETWEEN 0 AND 3155760000 THEN 'backoff_cap: must be between 0 and 100 years'
    WHEN extract(epoch FROM replace_within) NOT BETWEEN 0 AND 3155760000 THEN 'replace_within: must be between 0 and 100 years'
    WHEN ceil(extract(epoch FROM run_at) * 1000) NOT BETWEEN 0 AND 9007199254740991 THEN 'run_at: must be a finite time in 1970 or later'
    WHEN dedupe_key = '' OR (octet_length(dedupe_key) > 255 AND length(regexp_replace(left(dedupe_key, 256) COLLATE "C", '[' || chr(65536) || '-' || chr(1114111) || ']', '..', 'g')) > 255) THEN 'dedupe_key: must have 1..255 characters'
    WHEN group_key = '' OR (octet_length(group_key) > 255 AND length(regexp_replace(left(group_key, 256) COLLATE "C", '[' || chr(65536) || '-' || chr(1114111) || ']', '..', 'g')) > 255) THEN 'group_key: must have 1..255 characters'
    WHEN unique_key = '' OR (octet_length(unique_key) > 255 AND length(regexp_replace(left(unique_key, 256) COLLATE "C", '[' || chr(65536) || '-' || chr(1114111) || ']', '..', 'g')) > 255) THEN 'unique_key: must have 1..255 characters'
    WHEN starts_with(group_key COLLATE "C", 'orchd:') THEN 'group_key: must not start with orchd:'
    WHEN starts_with(unique_key COLLATE "C", 'orchd:') THEN 'unique_key: must not start with orchd:'
    WHEN unique_until NOT IN ('started', 'finished') THEN 'unique_until: must be one of started, finished'
    WHEN jsonb_typeof(meta) <> 'object' THEN 'meta: must be an object of strings'
    WHEN num_nonnulls(run_at, delay) = 2 THEN 'run_at: cannot be combined with delay'
    WHEN num_nonnulls(unique_key, id) = 2 THEN 'unique_key: cannot be combined with id'
    WHEN num_nonnulls(unique_key, dedupe_key) = 2 THEN 'unique_key: cannot be combined with dedupe_key'
    WHEN group_limit IS NOT NULL AND group_key IS NULL THEN 'group_limit: requires group_key'
    WHEN unique_until IS NOT NULL AND unique_key IS NULL THEN 'unique_until: requires unique_key'
    WHEN replace_within IS NOT NULL AND unique_key IS NULL THEN 'replace_within: requires unique_key'
  END;
  version_2_argument text := CASE WHEN group_key IS NOT NULL THEN 'group_key' WHEN unique_key IS NOT NULL THEN 'unique_key'
    WHEN remove_on_done THEN 'remove_on_done' WHEN remove_on_dead THEN 'remove_on_dead' END;
  micros bigint := extract(epoch FROM clock_timestamp()) * 1000000;
  -- A UUIDv7 with the fraction of the millisecond after the version (RFC 9562, section 6.2, method 3).
  job_id text := coalesce(id, (lpad(to_hex(micros / 1000), 12, '0') || '7' || lpad(to_hex(micros % 1000 * 4), 3, '0') ||
    right(replace(gen_random_uuid()::text, '-', ''), 16))::uuid::text);
  request jsonb;
  request_hash text;
  insert_kind text;
  known record;
BEGIN
  IF problem IS NULL AND meta IS NOT NULL THEN
    problem := CASE
    WHEN (SELECT count(*) FROM jsonb_object_keys(meta)) > 16 THEN 'meta: must not have more than 16 entries'
    WHEN EXISTS (SELECT FROM jsonb_each(meta) WHERE jsonb_typeof(value) <> 'string') THEN 'meta: must be an object of strings'
    WHEN EXISTS (SELECT FROM jsonb_each(meta) WHERE (octet_length(key) > 64 OR key COLLATE "C" !~ '^[A-Za-z][A-Za-z0-9_.:-]*$')) THEN 'meta: must have names that match ^[A-Za-z][A-Za-z0-9_.:-]{0,63}$'
    WHEN EXISTS (SELECT FROM jsonb_each(meta) WHERE (octet_length((value #>> '{}')) > 512 AND length(regexp_replace(left((value #>> '{}'), 513) COLLATE "C", '[' || chr(65536) || '-' || chr(1114111) || ']', '..', 'g')) > 512)) THEN 'meta: must not have values of more than 512 characters'
  END;
  END IF;
  IF problem IS NOT NULL THEN
    RAISE invalid_parameter_value USING MESSAGE = 'golden.enqueue: ' || problem;
  END IF;

  IF version_2_argument IS NOT NULL THEN
    SELECT * INTO known FROM (
SELECT coalesce((SELECT version FROM golden.format), 1) AS version, coalesce(
  (SELECT (to_jsonb(format) ->> 'schema_version')::int FROM golden.format),
  (SELECT 2 FROM pg_attribute WHERE attrelid = 'golden.format'::regclass AND attname = 'schema_version'),
  1
) AS schema_version) AS format;
    IF known.schema_version < 2 THEN
      RAISE feature_not_supported USING MESSAGE = 'golden.enqueue: ' || version_2_argument || ': needs version 2 of the schema',
        HINT = 'Run "orchd postgres migrate" as the owner of the schema.';
    END IF;
    IF known.version < 2 THEN UPDATE golden.format SET version = 2 WHERE version < 2; END IF;
  END IF;

  request := jsonb_strip_nulls(jsonb_build_object(
    'type', type, 'payload', payload_text, 'queue', coalesce(queue, 'default'), 'priority', coalesce(priority, 5),
    'delay', coalesce(ceil(extract(epoch FROM delay) * 1000), 0), 'due_at', ceil(extract(epoch FROM run_at) * 1000),
    'max_attempts', coalesce(max_attempts, 5), 'max_requeues', coalesce(max_requeues, 10), 'timeout_ms', coalesce(ceil(extract(epoch FROM timeout) * 1000), 0),
    'backoff_base', coalesce(ceil(extract(epoch FROM backoff_base) * 1000), 10),
    'backoff_cap', coalesce(ceil(extract(epoch FROM backoff_cap) * 1000), 60000),
    'dedupe_key', replace(dedupe_key COLLATE "C", chr(16), chr(16) || '1'),
    'grp', replace(group_key COLLATE "C", chr(16), chr(16) || '1'), 'grp_limit', CASE WHEN group_key IS NOT NULL THEN coalesce(group_limit, 1) END,
    'unique_key', replace(unique_key COLLATE "C", chr(16), chr(16) || '1'), 'unique_until', CASE WHEN unique_key IS NOT NULL THEN coalesce(unique_until, 'finished') END,
    'replace_ms', ceil(extract(epoch FROM replace_within) * 1000), 'remove_on_done', nullif(remove_on_done, false), 'remove_on_dead', nullif(remove_on_dead, false)));
  -- A repeated request may have different metadata (R11).
  request_hash := CASE WHEN num_nonnulls(id, dedupe_key) > 0 THEN 'sql:' || encode(sha256(convert_to(request::text, 'UTF8')), 'base64') END;
  request := jsonb_build_array(request || jsonb_build_object('id', job_id, 'fingerprint', request_hash, 'meta', nullif(meta, '{}')::text));
  insert_kind := CASE WHEN num_nonnulls(group_key, unique_key) > 0 THEN 'composed' WHEN version_2_argument IS NOT NULL THEN 'removable'
    WHEN request_hash IS NULL THEN 'new' ELSE 'plain' END;
  IF insert_kind = 'composed' THEN request := jsonb_build_object('jobs', request); END IF;

  FOR try IN 1..20 LOOP -- The job that has the id or key may be deleted between the two steps.
    IF golden.insert_jobs(request::text, 1, insert_kind, false)::json -> 0 ->> 'id' IS NOT NULL THEN RETURN job_id; END IF;
    SELECT count(*) AS jobs, min(job.id) AS id, bool_and(job.fingerprint = request_hash COLLATE "C") AS is_same,
      bool_or(job.id = job_id COLLATE "C") AS has_id
    INTO known FROM golden.job WHERE job.id = job_id COLLATE "C" OR job.dedupe_key = replace(enqueue_3.dedupe_key COLLATE "C", chr(16), chr(16) || '1');
    IF known.jobs = 1 AND known.is_same THEN RETURN known.id; END IF;
    EXIT WHEN known.jobs > 0;
  END LOOP;
  RAISE unique_violation USING MESSAGE = 'golden.enqueue: ' || CASE WHEN known.has_id THEN 'id' ELSE 'dedupe_key' END ||
    ': a different request has already created a job with the same value';
END $_$;

CREATE FUNCTION golden.hold_group(of_queue text, of_key text, new_until numeric, new_reason text, new_expires_at bigint) RETURNS void
    LANGUAGE plpgsql
    AS $$
BEGIN
  PERFORM pg_advisory_xact_lock(hashtextextended('golden.holds', 0));
  IF new_until IS NULL THEN
    DELETE FROM golden.group_hold WHERE queue = of_queue AND grp = of_key;
  ELSE
    INSERT INTO golden.group_hold AS hold VALUES (of_queue, of_key, new_until, new_reason, new_expires_at)
    ON CONFLICT (queue, grp) DO UPDATE SET until = greatest(hold.until, new_until), expires_at = greatest(hold.expires_at, new_expires_at),
      reason = CASE WHEN new_until > hold.until THEN new_reason ELSE hold.reason END;
  END IF;
  INSERT INTO golden.hint VALUES ('group', of_queue, of_key);
END $$;

CREATE FUNCTION golden.insert_jobs(call_json text, job_count integer, call_kind text, wants_savepoint boolean) RETURNS text
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $_$
DECLARE
  reply text;
  new_ids text[];
BEGIN
  DECLARE
    savepoints int := coalesce(nullif(current_setting('orchd_session.savepoints', true), ''), '0');
  BEGIN
    IF wants_savepoint AND savepoints < 16 THEN
      DECLARE
        callers_timeout text := current_setting('lock_timeout');
        result text;
      BEGIN -- This block is the savepoint. It keeps the transaction usable if the wait for another transaction times out.
        PERFORM set_config('lock_timeout', '1s', true);
        result := golden.insert_jobs(call_json, job_count, call_kind, false);
        PERFORM set_config('lock_timeout', callers_timeout, true), set_config('orchd_session.savepoints', (savepoints + 1)::text, true);
        RETURN result;
      EXCEPTION
        WHEN serialization_failure THEN RETURN '[]';
        WHEN lock_not_available OR deadlock_detected THEN RETURN '[{"outcome":"busy"}]';
      END;
    END IF;
  END;
  CASE call_kind
  WHEN 'new' THEN WITH 
inserted AS (
  INSERT INTO golden.job (id, queue, type, payload, priority, dedupe_key, fingerprint, max_attempts, max_requeues, timeout_ms, backoff_base, backoff_cap, meta, remove_on_done, remove_on_dead, created_at, run_at, state, turn) 
  SELECT id, queue, type, payload, priority, dedupe_key, fingerprint, max_attempts, max_requeues, timeout_ms, backoff_base, backoff_cap, meta, remove_on_done, remove_on_dead, now AS created_at, due AS run_at, CASE WHEN due > now THEN 'delayed' ELSE 'ready' END AS state, nextval('golden.tick') AS turn
  FROM (SELECT (date_part('epoch', clock_timestamp()) * 1000)::bigint AS now OFFSET 0) AS clock, ROWS FROM (json_to_recordset($1::text::json) AS (id text, queue text, type text, payload text, priority smallint, dedupe_key text, fingerprint text, max_attempts smallint, max_requeues smallint, timeout_ms bigint, backoff_base bigint, backoff_cap bigint, meta text, remove_on_done boolean, remove_on_dead boolean, delay bigint, due_at bigint)) WITH ORDINALITY AS new (id, queue, type, payload, priority, dedupe_key, fingerprint, max_attempts, max_requeues, timeout_ms, backoff_base, backoff_cap, meta, remove_on_done, remove_on_dead, delay, due_at, ordinal),
    LATERAL (SELECT greatest(coalesce(due_at, now + delay), now) AS due) AS time
  
  ORDER BY ordinal 
  RETURNING id, state, queue
),
notified AS (
  SELECT pg_notify('golden.jobs', 'queue ' || queue) FROM (SELECT DISTINCT queue FROM inserted) AS changed
  WHERE EXISTS (SELECT FROM golden.idle WHERE idle.queue = changed.queue AND until > (SELECT date_part('epoch', clock_timestamp()) * 1000))
)
    SELECT coalesce(json_agg(selected), '[]'), array_remove(array_agg(selected.id), NULL) INTO reply, new_ids FROM (SELECT id, state, (SELECT count(*) FROM notified) AS notified FROM inserted) AS selected;
  WHEN 'plain', 'removable' THEN WITH 
inserted AS (
  INSERT INTO golden.job (id, queue, type, payload, priority, dedupe_key, fingerprint, max_attempts, max_requeues, timeout_ms, backoff_base, backoff_cap, meta, remove_on_done, remove_on_dead, created_at, run_at, state, turn) 
  SELECT id, queue, type, payload, priority, dedupe_key, fingerprint, max_attempts, max_requeues, timeout_ms, backoff_base, backoff_cap, meta, remove_on_done, remove_on_dead, now AS created_at, due AS run_at, CASE WHEN due > now THEN 'delayed' ELSE 'ready' END AS state, nextval('golden.tick') AS turn
  FROM (SELECT (date_part('epoch', clock_timestamp()) * 1000)::bigint AS now OFFSET 0) AS clock, ROWS FROM (json_to_recordset($1::text::json) AS (id text, queue text, type text, payload text, priority smallint, dedupe_key text, fingerprint text, max_attempts smallint, max_requeues smallint, timeout_ms bigint, backoff_base bigint, backoff_cap bigint, meta text, remove_on_done boolean, remove_on_dead boolean, delay bigint, due_at bigint)) WITH ORDINALITY AS new (id, queue, type, payload, priority, dedupe_key, fingerprint, max_attempts, max_requeues, timeout_ms, backoff_base, backoff_cap, meta, remove_on_done, remove_on_dead, delay, due_at, ordinal),
    LATERAL (SELECT greatest(coalesce(due_at, now + delay), now) AS due) AS time
  
  ORDER BY ordinal ON CONFLICT DO NOTHING
  RETURNING id, state, queue
),
notified AS (
  SELECT pg_notify('golden.jobs', 'queue ' || queue) FROM (SELECT DISTINCT queue FROM inserted) AS changed
  WHERE EXISTS (SELECT FROM golden.idle WHERE idle.queue = changed.queue AND until > (SELECT date_part('epoch', clock_timestamp()) * 1000))
)
    SELECT coalesce(json_agg(selected), '[]'), array_remove(array_agg(selected.id), NULL) INTO reply, new_ids FROM (SELECT id, state, (SELECT count(*) FROM notified) AS notified FROM inserted) AS selected;
  WHEN 'composed', 'kept' THEN 
WITH 
call AS MATERIALIZED (
  SELECT *, (date_part('epoch', clock_timestamp()) * 1000)::bigint AS now
  FROM json_to_record($1::text::json) AS call (jobs json, replacements jsonb, lease_id text, lease_epoch bigint, borrowed json)
),
held AS MATERIALIZED (
  SELECT job.created_at, job.queue, job.grp, job.parent, job.attempts + job.requeues + job.releases + 1 AS starts,
    (SELECT above.parent IS NULL FROM golden.job AS above WHERE above.id = job.parent AND above.created_at = job.parent_created_at) AS is_child_of_root
  FROM call, golden.job WHERE job.id = ANY (ARRAY[lease_id]) AND job.epoch = lease_epoch AND job.lease_until IS NOT NULL FOR KEY SHARE OF job
),
lease AS MATERIALIZED (SELECT lease_id IS NOT NULL AND NOT EXISTS (SELECT FROM held) AS is_lost FROM call),
wanted AS MATERIALIZED (
  SELECT id, queue, type, payload, priority, dedupe_key, fingerprint, max_attempts, max_requeues, timeout_ms, backoff_base, backoff_cap, meta, remove_on_done, remove_on_dead, grp, grp_limit, grp_rate, grp_keep, unique_key, unique_until, parent, replace_ms, waits_for, now AS created_at,
    nextval('golden.tick') + coalesce(CASE WHEN parent = lease_id AND due <= now THEN (
      SELECT CASE WHEN held.parent IS NULL THEN (-((1 + 1)::bigint << 53))
        WHEN held.is_child_of_root OR new.grp_keep IS NOT NULL THEN (-((2 + 1)::bigint << 53)) END FROM held
      WHERE held.queue = new.queue AND (new.grp IS NULL OR new.grp = held.grp) AND (CASE WHEN new.grp_keep IS NOT NULL THEN held.starts > 0
    ELSE new.grp_limit IS DISTINCT FROM 1 AND held.starts <= 15 END)
    ) END, 0) AS turn,
    CASE WHEN parent = lease_id THEN (SELECT created_at FROM held) WHEN parent IS NOT NULL THEN now END AS parent_created_at,
    CASE WHEN waits_for IN ('key', 'group') THEN due END AS real_run_at,
    CASE WHEN waits_for = 'key' AND due_at IS NOT NULL THEN 253402300799001
      WHEN waits_for IN ('key', 'group') THEN 253402300799000 ELSE due END AS run_at,
    CASE WHEN due > now OR waits_for IS NOT NULL THEN 'delayed' ELSE 'ready' END AS state
  FROM call,
    ROWS FROM (json_to_recordset(jobs) AS (id text, queue text, type text, payload text, priority smallint, dedupe_key text, fingerprint text, max_attempts smallint, max_requeues smallint, timeout_ms bigint, backoff_base bigint, backoff_cap bigint, meta text, remove_on_done boolean, remove_on_dead boolean, grp text, grp_limit smallint, grp_rate int[], grp_keep boolean, unique_key text, unique_until text, parent text, delay bigint, due_at bigint, for_children boolean, replace_ms bigint))
      WITH ORDINALITY AS new (id, queue, type, payload, priority, dedupe_key, fingerprint, max_attempts, max_requeues, timeout_ms, backoff_base, backoff_cap, meta, remove_on_done, remove_on_dead, grp, grp_limit, grp_rate, grp_keep, unique_key, unique_until, parent, delay, due_at, for_children, replace_ms, ordinal),
    LATERAL (SELECT coalesce(due_at, now + delay) AS requested) AS request,
    LATERAL (SELECT CASE WHEN requested <= now THEN now WHEN replace_ms IS NULL THEN requested
      ELSE (
    WITH RECURSIVE step (applied, at) AS (
      SELECT 0, requested
      UNION ALL
      SELECT applied + 1, CASE WHEN next.due_at IS NOT NULL AND coalesce(next.due_at, (SELECT now FROM call) + next.delay) < step.at THEN least(step.at, greatest(coalesce(next.due_at, (SELECT now FROM call) + next.delay), (SELECT now FROM call))) ELSE greatest(step.at, least(coalesce(next.due_at, (SELECT now FROM call) + next.delay), now + next.replace_ms)) END
      FROM step, jsonb_to_record(((SELECT replacements FROM call) -> new.id) -> applied) AS next (delay bigint, due_at bigint, replace_ms bigint)
      WHERE applied < jsonb_array_length(((SELECT replacements FROM call) -> new.id))
    )
    SELECT at FROM step WHERE applied = coalesce(jsonb_array_length(((SELECT replacements FROM call) -> new.id)), 0)
  ) END AS due OFFSET 0) AS time,
    LATERAL (SELECT CASE
      WHEN true AND unique_key IS NOT NULL THEN 'key'
      WHEN due > now AND for_children THEN 'children'
      WHEN due <= now AND grp IS NOT NULL THEN 'group'
    END AS waits_for) AS wait
  WHERE NOT (SELECT is_lost FROM lease)
  ORDER BY ordinal
),
inserted AS (INSERT INTO golden.job (id, queue, type, payload, priority, dedupe_key, fingerprint, max_attempts, max_requeues, timeout_ms, backoff_base, backoff_cap, meta, remove_on_done, remove_on_dead, grp, grp_limit, grp_rate, grp_keep, unique_key, unique_until, parent, replace_ms, parent_created_at, waits_for, real_run_at, created_at, run_at, state, turn) SELECT id, queue, type, payload, priority, dedupe_key, fingerprint, max_attempts, max_requeues, timeout_ms, backoff_base, backoff_cap, meta, remove_on_done, remove_on_dead, grp, grp_limit, grp_rate, grp_keep, unique_key, unique_until, parent, replace_ms, parent_created_at, waits_for, real_run_at, created_at, run_at, state, turn FROM wanted ON CONFLICT DO NOTHING RETURNING job.id, job.state, job.queue, job.type, job.unique_key, job.waits_for, job.grp, job.created_at, job.turn),
hinted AS (
  INSERT INTO golden.hint (kind, scope, subject)
  SELECT CASE waits_for WHEN 'children' THEN 'job' ELSE waits_for END,
    CASE waits_for WHEN 'group' THEN queue WHEN 'children' THEN created_at::text ELSE type || ' ' || unique_key END,
    CASE waits_for WHEN 'group' THEN grp ELSE id END
  FROM inserted WHERE waits_for IS NOT NULL GROUP BY 1, 2, 3 ORDER BY min(turn)
),
notified AS (
  SELECT pg_notify('golden.jobs', 'queue ' || queue) FROM (SELECT DISTINCT queue FROM inserted) AS changed
  WHERE EXISTS (SELECT FROM golden.idle WHERE idle.queue = changed.queue AND until > (SELECT date_part('epoch', clock_timestamp()) * 1000))
)
    SELECT coalesce(json_agg(selected), '[]'), array_remove(array_agg(selected.id), NULL) INTO reply, new_ids FROM (
SELECT is_lost, id, state, queue, type, unique_key, waits_for, (SELECT count(*) FROM notified) AS notified, (SELECT golden.raise_format() FROM wanted WHERE grp_keep IS NOT NULL AND EXISTS (SELECT FROM inserted) LIMIT 1) AS is_raised, (
  SELECT bool_or(golden.borrow_slot(lease_id, queue, grp)) FROM call, json_to_recordset(borrowed) AS borrower (queue text, grp text)
  WHERE EXISTS (SELECT FROM inserted)
) AS has_lenders
FROM lease LEFT JOIN inserted AS job ON true) AS selected;
  END CASE;
  IF cardinality(new_ids) BETWEEN 1 AND job_count - 1 THEN
    DELETE FROM golden.job WHERE id = ANY (new_ids);
    RETURN '[]';
  END IF;
  RETURN reply;
END $_$;

CREATE FUNCTION golden.kept_status(state text, waits_for text, grp_keep boolean, started_at bigint, attempts integer, requeues integer, releases integer) RETURNS text
    LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE
    AS $$
BEGIN
  RETURN CASE
    WHEN state <> 'delayed' OR started_at IS NULL THEN NULL
    WHEN waits_for = 'group' THEN CASE WHEN kept_status.attempts + kept_status.requeues + kept_status.releases > 0 THEN 'wait' END
    WHEN waits_for = 'children' AND NOT grp_keep THEN 'lent'
    ELSE 'slot' END;
END $$;

CREATE FUNCTION golden.lend_slot(of_id text, of_created_at bigint, OUT is_done boolean, OUT changed_queue text, OUT deleted integer) RETURNS record
    LANGUAGE plpgsql
    AS $$
BEGIN
  deleted := 0;
  PERFORM FROM golden.job WHERE id = of_id AND created_at = of_created_at FOR NO KEY UPDATE SKIP LOCKED;
  IF NOT FOUND THEN
    is_done := NOT EXISTS (SELECT FROM golden.job WHERE id = of_id AND created_at = of_created_at);
    RETURN;
  END IF;
  WITH marked AS (UPDATE golden.job SET grp_keep = false WHERE id = of_id AND grp_keep RETURNING queue, grp)
  INSERT INTO golden.hint SELECT 'group', queue, grp FROM marked;
  is_done := true;
END $$;

CREATE FUNCTION golden.next_in_group(of_queue text, of_key text, OUT is_done boolean, OUT ids text[]) RETURNS record
    LANGUAGE plpgsql
    AS $$
DECLARE
  -- The counts share the snapshot of the wait queue, so that they cannot miss a workflow whose slot is passing to or from its children.
  waiting NO SCROLL CURSOR FOR
    SELECT queued.*, (SELECT count(*) + CASE WHEN starts_with(of_key, 'orchd:debounce:')
        THEN (SELECT count(*) FROM golden.job WHERE job.queue = of_queue AND job.grp = of_key AND job.finished_at IS NULL AND (CASE
    WHEN job.state IN ('ready', 'active') THEN 'slot'
    WHEN job.waits_for = 'group' THEN 'wait'
    WHEN job.grp_limit = 1 AND job.waits_for IS NULL AND job.started_at IS NOT NULL THEN 'slot'
    ELSE 'none' END) = 'none' AND (job.waits_for = 'children' AND job.started_at IS NOT NULL AND job.grp_limit = 1 AND job.grp_keep IS NULL AND starts_with(job.grp, 'orchd:debounce:'))) ELSE 0 END
        + (SELECT count(*) FROM golden.job WHERE job.queue = of_queue AND job.grp = of_key AND (job.grp_keep IS NOT NULL AND golden.kept_status(job.state, job.waits_for, job.grp_keep, job.started_at, job.attempts, job.requeues, job.releases) = 'slot') AND (CASE
    WHEN job.state IN ('ready', 'active') THEN 'slot'
    WHEN job.waits_for = 'group' THEN 'wait'
    WHEN job.grp_limit = 1 AND job.waits_for IS NULL AND job.started_at IS NOT NULL THEN 'slot'
    ELSE 'none' END) <> 'slot')
      FROM golden.job WHERE job.queue = of_queue AND job.grp = of_key AND job.finished_at IS NULL AND (CASE
    WHEN job.state IN ('ready', 'active') THEN 'slot'
    WHEN job.waits_for = 'group' THEN 'wait'
    WHEN job.grp_limit = 1 AND job.waits_for IS NULL AND job.started_at IS NOT NULL THEN 'slot'
    ELSE 'none' END) = 'slot') AS slots,
      CASE WHEN turn > 0 AND NOT is_in_progress THEN (
        SELECT count(*) FROM (
          SELECT id, created_at, signals_seen FROM golden.job WHERE job.queue = of_queue AND job.grp = of_key AND (job.grp_keep IS NOT NULL AND golden.kept_status(job.state, job.waits_for, job.grp_keep, job.started_at, job.attempts, job.requeues, job.releases) = 'lent') ORDER BY turn LIMIT 1000
        ) AS lender WHERE signals_seen IS DISTINCT FROM -1 AND (
          SELECT true FROM golden.job WHERE parent = lender.id AND parent_created_at = lender.created_at AND finished_at IS NULL ORDER BY id DESC LIMIT 1
        ) IS NULL
      ) ELSE 0 END AS promised
    FROM (
      (SELECT id, turn, grp_limit, grp_rate, true AS is_in_progress FROM golden.job WHERE job.queue = of_queue AND job.grp = of_key AND (job.grp_keep IS NOT NULL AND golden.kept_status(job.state, job.waits_for, job.grp_keep, job.started_at, job.attempts, job.requeues, job.releases) = 'wait') ORDER BY turn)
      UNION ALL
      (SELECT id, turn, grp_limit, grp_rate, false FROM golden.job
        WHERE job.queue = of_queue AND job.grp = of_key AND job.finished_at IS NULL AND (CASE
    WHEN job.state IN ('ready', 'active') THEN 'slot'
    WHEN job.waits_for = 'group' THEN 'wait'
    WHEN job.grp_limit = 1 AND job.waits_for IS NULL AND job.started_at IS NOT NULL THEN 'slot'
    ELSE 'none' END) = 'wait' AND NOT (job.grp_keep IS NOT NULL AND job.attempts + job.requeues + job.releases > 0) ORDER BY priority DESC, turn)
    ) AS queued;
  head record;
  free int;
  rate int[];
  override golden.group_override;
  hold golden.group_hold;
  stored golden.group_hold;
  now bigint := (date_part('epoch', clock_timestamp()) * 1000)::bigint;
BEGIN
  is_done := true;
  ids := '{}';
  SELECT * INTO hold FROM golden.group_hold WHERE queue = of_queue AND grp = of_key;
  stored := hold;
  hold.wake_at := NULL;
  OPEN waiting;
  LOOP
    FETCH waiting INTO head;
    EXIT WHEN NOT FOUND;
    IF free IS NULL THEN SELECT * INTO override FROM golden.group_override WHERE queue = of_queue AND grp = of_key; END IF;
    free := coalesce(override.grp_limit, head.grp_limit) - head.slots - cardinality(ids);
    is_done := free <= 0 OR free > head.promised;
    EXIT WHEN free <= head.promised;
    IF hold.until > now THEN
      hold.wake_at := ceil(hold.until);
      EXIT;
    END IF;
    PERFORM FROM golden.job WHERE id = head.id AND turn = head.turn FOR NO KEY UPDATE SKIP LOCKED; -- A cancellation changes the turn.
    is_done := FOUND;
    EXIT WHEN NOT is_done;
    ids := ids || head.id;
    rate := nullif(coalesce(override.grp_rate, head.grp_rate), '{}');
    IF rate IS NOT NULL THEN
      hold.until := greatest(CASE WHEN hold.expires_at > now THEN hold.until END, now - (rate[1] - 1) * trunc(rate[2]::numeric / rate[1], 9)) + trunc(rate[2]::numeric / rate[1], 9);
      hold.reason := 'rate';
      hold.expires_at := ceil(hold.until) + rate[2];
    END IF;
  END LOOP;
  CLOSE waiting;
  IF ids = '{}' AND (hold.wake_at IS NULL OR hold.wake_at = stored.wake_at) THEN ids := NULL; END IF;
  IF (hold.until, hold.wake_at) IS DISTINCT FROM (stored.until, stored.wake_at) THEN
    INSERT INTO golden.group_hold VALUES (of_queue, of_key, hold.until, hold.reason, hold.expires_at, hold.wake_at)
    ON CONFLICT (queue, grp) DO UPDATE
    SET until = excluded.until, reason = excluded.reason, expires_at = excluded.expires_at, wake_at = excluded.wake_at;
  END IF;
END $$;

CREATE FUNCTION golden.on_delete() RETURNS trigger
    LANGUAGE plpgsql
    SET enable_seqscan TO 'off'
    SET enable_bitmapscan TO 'off'
    SET jit TO 'off'
    AS $$
DECLARE
  has_results boolean;
BEGIN
  WITH hinted AS ( -- An open child counts too, because it may be saving its outcome right now.
    INSERT INTO golden.hint SELECT 'job', deleted.created_at, deleted.id FROM deleted
    WHERE (SELECT true FROM golden.saved WHERE job_id = deleted.id AND job_created_at = deleted.created_at LIMIT 1)
      OR (SELECT true FROM golden.job WHERE parent = deleted.id AND parent_created_at = deleted.created_at AND finished_at IS NULL LIMIT 1)
  )
  SELECT true INTO has_results FROM deleted WHERE CASE WHEN deleted.parent IS NOT NULL AND octet_length(deleted.result) > 65536 THEN octet_length(deleted.result) ELSE 0 END > 0 LIMIT 1;
  IF has_results THEN -- A result that only the child has moves to its parent, unless the parent can no longer read it (R23).
    UPDATE golden.saved SET text = deleted.result, omitted = false FROM deleted
    WHERE CASE WHEN deleted.parent IS NOT NULL AND octet_length(deleted.result) > 65536 THEN octet_length(deleted.result) ELSE 0 END > 0 AND omitted
      AND job_id = ANY (ARRAY[deleted.parent]) AND job_created_at = deleted.parent_created_at AND kind = 'outcomes' AND name = deleted.id
      AND (SELECT state <> 'done' AND emptied IS NULL FROM golden.job WHERE id = deleted.parent AND created_at = deleted.parent_created_at);
  END IF;
  RETURN NULL;
END $$;

CREATE FUNCTION golden.on_state_change() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
  too_large boolean;
  is_admitted boolean := true;
BEGIN
  IF NEW.state = 'active' THEN RETURN NULL; END IF;
  IF NEW.waits_for = 'hold' THEN -- A release asks to hold the group until the job's run time.
    PERFORM golden.hold_group(NEW.queue, NEW.grp, NEW.run_at, 'rate_limited', NEW.run_at);
    UPDATE golden.job
      SET state = 'delayed', waits_for = 'group', real_run_at = least(run_at, (date_part('epoch', clock_timestamp()) * 1000)::bigint), run_at = 253402300799000, awaited_signal = NULL,
        unique_key = CASE WHEN OLD.state <> 'dead' THEN unique_key END, turn = (-((3 + 1)::bigint << 53))
          + CASE WHEN (job.grp_keep IS NOT NULL AND job.attempts + job.requeues + job.releases > 0) THEN nextval('golden.tick') ELSE -nextval('golden.tick') END
      WHERE id = NEW.id;
    RETURN NULL;
  END IF;
  IF NEW.state = 'ready' THEN
    IF OLD.state = 'delayed' AND OLD.waits_for = 'group' AND NEW.waits_for IS NULL THEN
      NULL; -- The job has just been admitted.
    ELSIF NEW.waits_for IN ('group', 'key') THEN -- An operator promoted the job, but it cannot skip this wait.
      UPDATE golden.job SET state = 'delayed', turn = OLD.turn, real_run_at = least(real_run_at, (date_part('epoch', clock_timestamp()) * 1000)::bigint) WHERE id = NEW.id;
    ELSIF NEW.grp IS NOT NULL AND (OLD.finished_at IS NOT NULL OR ((CASE
    WHEN OLD.state IN ('ready', 'active') THEN 'slot'
    WHEN OLD.waits_for = 'group' THEN 'wait'
    WHEN OLD.grp_limit = 1 AND OLD.waits_for IS NULL AND OLD.started_at IS NOT NULL THEN 'slot'
    ELSE 'none' END) = 'slot' OR (OLD.waits_for = 'children' AND OLD.started_at IS NOT NULL AND OLD.grp_limit = 1 AND OLD.grp_keep IS NULL AND starts_with(OLD.grp, 'orchd:debounce:')) OR (OLD.grp_keep IS NOT NULL AND golden.kept_status(OLD.state, OLD.waits_for, OLD.grp_keep, OLD.started_at, OLD.attempts, OLD.requeues, OLD.releases) = 'slot')) IS NOT TRUE) THEN
      UPDATE golden.job
      SET state = 'delayed', waits_for = 'group', real_run_at = least(run_at, (date_part('epoch', clock_timestamp()) * 1000)::bigint), run_at = 253402300799000, awaited_signal = NULL,
        unique_key = CASE WHEN OLD.state <> 'dead' THEN unique_key END, turn = CASE WHEN OLD.state = 'delayed' AND (OLD.waits_for = 'children' OR OLD.awaited_signal IS NOT NULL)
          AND (CASE WHEN OLD.grp_keep IS NOT NULL THEN OLD.attempts + OLD.requeues + OLD.releases > 0
    ELSE OLD.grp_limit IS DISTINCT FROM 1 AND OLD.attempts + OLD.requeues + OLD.releases <= 15 END) THEN turn + (-((3 + 1)::bigint << 53)) ELSE turn END
      WHERE id = NEW.id;
    ELSE
      IF NEW.grp IS NOT NULL AND OLD.state <> 'ready' THEN is_admitted := golden.readmit(NEW.queue, NEW.grp, NEW.grp_rate); END IF;
      IF NOT is_admitted THEN
        UPDATE golden.job
      SET state = 'delayed', waits_for = 'group', real_run_at = least(run_at, (date_part('epoch', clock_timestamp()) * 1000)::bigint), run_at = 253402300799000, awaited_signal = NULL,
        unique_key = CASE WHEN OLD.state <> 'dead' THEN unique_key END, turn = (-((3 + 1)::bigint << 53))
          + CASE WHEN (job.grp_keep IS NOT NULL AND job.attempts + job.requeues + job.releases > 0) THEN nextval('golden.tick') ELSE -nextval('golden.tick') END
      WHERE id = NEW.id;
      ELSIF NEW.waits_for = 'children' OR NEW.awaited_signal IS NOT NULL THEN
        UPDATE golden.job SET waits_for = NULL, awaited_signal = NULL, run_at = least(run_at, (date_part('epoch', clock_timestamp()) * 1000)::bigint),
          turn = CASE WHEN grp IS NULL AND OLD.state = 'delayed' AND (OLD.waits_for = 'children' OR OLD.awaited_signal IS NOT NULL)
          AND (CASE WHEN OLD.grp_keep IS NOT NULL THEN OLD.attempts + OLD.requeues + OLD.releases > 0
    ELSE OLD.grp_limit IS DISTINCT FROM 1 AND OLD.attempts + OLD.requeues + OLD.releases <= 15 END) THEN turn + (-((3 + 1)::bigint << 53)) ELSE turn END
        WHERE id = NEW.id;
      ELSIF OLD.state = 'dead' AND NEW.unique_key IS NOT NULL THEN
        UPDATE golden.job SET unique_key = NULL WHERE id = NEW.id;
      END IF;
    END IF;
    RETURN NULL;
  END IF;
  IF NEW.grp IS NOT NULL THEN
    INSERT INTO golden.hint VALUES ('group', NEW.queue, NEW.grp);
  END IF;
  IF NEW.state = 'delayed' THEN
    IF NEW.waits_for = 'children' THEN INSERT INTO golden.hint VALUES ('job', NEW.created_at, NEW.id); END IF;
    IF NEW.awaited_signal IS NOT NULL THEN INSERT INTO golden.hint VALUES ('signal', NEW.created_at, NEW.id); END IF;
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
      PERFORM FROM golden.job WHERE id = NEW.id FOR UPDATE; -- Postpones check_signals() until the commit.
      DELETE FROM golden.saved WHERE job_id = NEW.id AND job_created_at = NEW.created_at;
    END IF;
  END IF;
  RETURN NULL;
END $$;

CREATE FUNCTION golden.pin_job(of_id text) RETURNS boolean
    LANGUAGE plpgsql
    SET lock_timeout TO '10ms'
    AS $$
BEGIN
  PERFORM FROM golden.job WHERE id = of_id FOR KEY SHARE SKIP LOCKED;
  RETURN FOUND OR NOT EXISTS (SELECT FROM golden.job WHERE id = of_id);
EXCEPTION WHEN lock_not_available THEN
  RETURN false;
END $$;

CREATE FUNCTION golden.raise_format() RETURNS boolean
    LANGUAGE plpgsql
    AS $$
BEGIN
  PERFORM FROM golden.format WHERE version < 5 FOR UPDATE SKIP LOCKED;
  IF FOUND THEN UPDATE golden.format SET version = 5; END IF;
  RETURN FOUND;
END $$;

CREATE FUNCTION golden.readmit(of_queue text, of_key text, rate integer[]) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
DECLARE
  hold golden.group_hold;
  now bigint;
  charged int[];
BEGIN
  charged := nullif(coalesce((SELECT override.grp_rate FROM golden.group_override AS override WHERE override.queue = of_queue AND override.grp = of_key), rate), '{}');
  IF charged IS NOT NULL THEN
    PERFORM pg_advisory_xact_lock(hashtextextended('golden.holds', 0));
    charged := nullif(coalesce((SELECT override.grp_rate FROM golden.group_override AS override WHERE override.queue = of_queue AND override.grp = of_key), rate), '{}'); -- The last holder of the lock may have changed the override.
  END IF;
  SELECT * INTO hold FROM golden.group_hold WHERE queue = of_queue AND grp = of_key;
  now := (date_part('epoch', clock_timestamp()) * 1000)::bigint;
  IF hold.until > now THEN RETURN false; END IF;
  IF charged IS NOT NULL THEN
    hold.until := greatest(CASE WHEN hold.expires_at > now THEN hold.until END, now - (charged[1] - 1) * trunc(charged[2]::numeric / charged[1], 9)) + trunc(charged[2]::numeric / charged[1], 9);
      hold.reason := 'rate';
      hold.expires_at := ceil(hold.until) + charged[2];
    INSERT INTO golden.group_hold VALUES (of_queue, of_key, hold.until, hold.reason, hold.expires_at, hold.wake_at)
    ON CONFLICT (queue, grp) DO UPDATE
    SET until = excluded.until, reason = excluded.reason, expires_at = excluded.expires_at, wake_at = excluded.wake_at;
  END IF;
  RETURN true;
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
      IF next.kind = 'signal' THEN
        job_step := golden.check_signals(next.subject, next.scope::bigint);
      ELSIF next.kind = 'lend' THEN
        job_step := golden.lend_slot(next.subject, next.scope::bigint);
      ELSE
        job_step := golden.check_job(next.subject, next.scope::bigint);
      END IF;
      queues := queues || job_step.changed_queue;
      deleted := deleted + job_step.deleted;
      IF NOT job_step.is_done THEN postponed := postponed || next; END IF;
    END IF;
  END LOOP;

  taken := golden.take_hints(true, mark);
  IF cardinality(taken.hints) > 0 THEN
    LOCK TABLE golden.job IN ROW EXCLUSIVE MODE; -- Keeps the bookmark of due times from passing a wake_at that is about to be written.
    PERFORM pg_advisory_xact_lock(hashtextextended('golden.holds', 0));
  END IF;
  FOREACH next IN ARRAY taken.hints LOOP
    IF cardinality(admitted) >= 5000 THEN
      postponed := postponed || next;
      CONTINUE;
    END IF;
    group_step := golden.next_in_group(next.scope, next.subject);
    IF NOT group_step.is_done THEN postponed := postponed || next; END IF;
    IF group_step.ids IS NOT NULL THEN queues := queues || next.scope; END IF;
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

CREATE FUNCTION golden.send_signal(of_id text, signal_name text, signal_key text, value text, is_exact boolean, wants_savepoint boolean) RETURNS text
    LANGUAGE plpgsql
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET jit TO 'off'
    AS $$
DECLARE
  new_seq bigint := nextval('golden.tick');
  row_name text := signal_name || coalesce(' key ' || signal_key, ' seq ' || new_seq);
  of_created_at bigint;
  closed_state text;
  is_repeat boolean;
BEGIN
  DECLARE
    savepoints int := coalesce(nullif(current_setting('orchd_session.savepoints', true), ''), '0');
  BEGIN
    IF wants_savepoint AND savepoints < 16 THEN
      DECLARE
        callers_timeout text := current_setting('lock_timeout');
        result text;
      BEGIN -- This block is the savepoint. It keeps the transaction usable if the wait for another transaction times out.
        PERFORM set_config('lock_timeout', '1s', true);
        result := golden.send_signal(of_id, signal_name, signal_key, value, is_exact, false);
        PERFORM set_config('lock_timeout', callers_timeout, true), set_config('orchd_session.savepoints', (savepoints + 1)::text, true);
        RETURN result;
      EXCEPTION
        WHEN serialization_failure THEN RETURN 'busy';
        WHEN lock_not_available OR deadlock_detected THEN RETURN 'busy';
      END;
    END IF;
  END;
  SELECT created_at, CASE WHEN state IN ('done', 'cancelled') OR emptied THEN state END, emptied IS NULL AND (
    SELECT true FROM golden.saved WHERE job_id = of_id AND job_created_at = job.created_at AND kind = 'signals' AND name = row_name
  ) INTO of_created_at, closed_state, is_repeat FROM golden.job WHERE id = of_id;
  IF NOT FOUND THEN RETURN 'missing'; END IF;
  IF is_repeat THEN RETURN 'repeated'; END IF;
  IF closed_state IS NOT NULL THEN RETURN closed_state; END IF;

  INSERT INTO golden.saved (job_id, job_created_at, kind, name, text, seq, at)
  VALUES (of_id, of_created_at, 'signals', row_name, value, new_seq, (date_part('epoch', clock_timestamp()) * 1000)::bigint) ON CONFLICT DO NOTHING;
  IF NOT FOUND THEN RETURN 'repeated'; END IF;
  -- The lock comes after the insert, which may wait for a transaction that has used the same key.
  IF is_exact THEN PERFORM pg_advisory_xact_lock(hashtextextended('golden.signal ' || of_id, 0)); END IF;
  IF (SELECT count(*) FROM golden.saved WHERE job_id = of_id AND job_created_at = of_created_at AND kind = 'signals') > 1000 THEN
    DELETE FROM golden.saved WHERE job_id = of_id AND job_created_at = of_created_at AND kind = 'signals' AND name = row_name;
    RETURN 'full';
  END IF;
  INSERT INTO golden.hint VALUES ('signal', of_created_at, of_id);
  RETURN 'stored';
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
    emptied boolean,
    grp_rate integer[],
    awaited_signal text COLLATE pg_catalog."C",
    signals_seen smallint,
    grp_keep boolean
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

CREATE FUNCTION golden.wake_groups(mark bigint, max_groups integer) RETURNS boolean
    LANGUAGE plpgsql
    AS $$
DECLARE
  now bigint := (date_part('epoch', clock_timestamp()) * 1000)::bigint;
BEGIN
  PERFORM FROM golden.group_hold WHERE wake_at BETWEEN mark AND now ORDER BY wake_at LIMIT 1;
  IF NOT FOUND THEN RETURN false; END IF;
  PERFORM pg_advisory_xact_lock(hashtextextended('golden.holds', 0));
  WITH due AS MATERIALIZED (
    SELECT ctid, queue, grp FROM golden.group_hold WHERE wake_at BETWEEN mark AND now ORDER BY wake_at LIMIT max_groups
  ),
  woken AS (UPDATE golden.group_hold SET wake_at = NULL WHERE ctid = ANY (ARRAY(SELECT ctid FROM due)))
  INSERT INTO golden.hint SELECT 'group', queue, grp FROM due;
  RETURN true;
END $$;

CREATE TABLE golden.format (
    version integer NOT NULL,
    schema_version integer DEFAULT 5 NOT NULL
);

CREATE TABLE golden.group_hold (
    queue text NOT NULL COLLATE pg_catalog."C",
    grp text NOT NULL COLLATE pg_catalog."C",
    until numeric NOT NULL,
    reason text NOT NULL,
    expires_at bigint NOT NULL,
    wake_at bigint
)
WITH (vacuum_truncate='false');

CREATE TABLE golden.group_override (
    queue text NOT NULL COLLATE pg_catalog."C",
    grp text NOT NULL COLLATE pg_catalog."C",
    grp_limit smallint,
    grp_rate integer[]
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
    omitted boolean DEFAULT false NOT NULL,
    note text,
    seq bigint,
    at bigint
);

CREATE TABLE golden.schedule (
    name text NOT NULL COLLATE pg_catalog."C",
    text text NOT NULL,
    due_at bigint
);

INSERT INTO golden.format VALUES (5, 5);

INSERT INTO golden.group_hold VALUES ('tenants', 'acme', 4798327427217, 'rate_limited', 4798327427217, 4798327427217);
INSERT INTO golden.group_hold VALUES ('tenants', 'paused', 4954087427244, 'paused', 4954087427244, NULL);

INSERT INTO golden.group_override VALUES ('tenants', 'kept', 2, '{}');
INSERT INTO golden.group_override VALUES ('tenants', 'overridden', NULL, '{600,60000}');

INSERT INTO golden.job VALUES ('done', 1798258776660350, 1798258776660351, NULL, 1798258776690, 1798258776690, 1798258776695, 1798258776697, NULL, NULL, 5000, 1, 2, 1, 0, 0, 0, 5, 10, 9, false, 'done', 'mail', 'send', 'é🙂 0 1 '' \', 'key', 'print', '{"tenant":"acme"}', 'web-1', NULL, NULL, NULL, NULL, '{}', NULL, '{}', 'result', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('dead', 1798258776660355, 1798258776660356, NULL, 1798258776699, 1798258776711, 1798258776714, 1798258776716, NULL, 1798258776716, 0, 10, 60000, 2, 2, 0, 0, 5, 10, 5, false, 'dead', 'mail', 'send', '{"to":"dead"}', NULL, NULL, NULL, 'web-1', 'SHOVfmQnwhUQzLTUuIMbYY', 'failed', 'second', 'mail.js:12', '{"1798258776711	timeout		first"}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('active', 1798258776660358, 1798258776660357, 4954018776725, 1798258776717, 1798258776717, 1798258776717, NULL, NULL, NULL, 0, 10, 60000, 1, 0, 0, 0, 5, 10, 5, false, 'active', 'mail', 'send', '{"to":"active"}', NULL, NULL, NULL, 'web-1', NULL, NULL, NULL, NULL, '{}', '{"percent":50,"note":"half"}', '{"a line"}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('cancelled', 0, 1798258776660360, NULL, 1798258776726, 1798258776726, NULL, 1798258776728, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'cancelled', 'mail', 'send', '{"to":"cancelled"}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('delayed', 0, 1798258776660361, NULL, 1798258776729, 4954018776729, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'delayed', 'mail', 'send', '{"to":"delayed"}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('finished-child', 1798258776660365, 1798258776660366, NULL, 1798258776737, 1798258776737, 1798258776743, 1798258776744, NULL, NULL, 0, 10, 60000, 1, 0, 0, 0, 5, 10, 5, false, 'done', 'mail', 'send', '{"to":"finished-child"}', NULL, NULL, NULL, 'web-1', NULL, NULL, NULL, NULL, '{}', NULL, '{}', 'outcome', NULL, NULL, NULL, NULL, NULL, 'parent', 1798258776729, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('child', 0, 1798258776660368, NULL, 1798258776751, 1798258776751, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'ready', 'mail', 'send', '{"to":"child"}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, 'parent', 1798258776729, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('parent', 1798258776660363, 1798258776660369, NULL, 1798258776729, 4954018776754, 1798258776730, NULL, NULL, NULL, 0, 10, 60000, 1, 0, 0, 1, 5, 10, 5, false, 'delayed', 'mail', 'send', '{"to":"parent"}', NULL, NULL, NULL, 'web-1', '5fhjLwoV+IkiIdAqHYqBde', NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, 'children', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('holder', 0, 1798258776660373, NULL, 1798258776756, 1798258776756, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'ready', 'mail', 'send', '{"to":"holder"}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, 'acme', 1, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('parked', 0, 1798258776660374, NULL, 1798258776764, 253402300799000, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'delayed', 'mail', 'send', '{"to":"parked"}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, 'acme', 1, NULL, NULL, NULL, NULL, NULL, 'group', 1798258776764, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('01a2b093-5abd-7719-b1c7-700c0ab2bcc1', 0, 1798258776660376, NULL, 1798258776768, 1798258776768, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'ready', 'mail', 'send', '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, 'key', 'started', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('ready', 0, 1798258776660377, NULL, 1798258776769, 1798258776769, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'ready', 'mail', 'send', '{"to":"ready"}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('removable', 0, 1798267993105063, NULL, 1798267993214, 1798267993214, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'ready', 'kept', 'send', '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, true, true, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('emptied', 1798267993105064, 1798267993105065, NULL, 1798267993214, 1798267993214, 1798267993261, 1798267993277, NULL, NULL, 0, 10, 60000, 1, 0, 0, 0, 5, 10, 5, false, 'done', 'kept', 'send', 'null', 'emptied', NULL, NULL, 'golden', NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, true, NULL, true, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('awaiting', 1798327426862401, 1798327426862406, NULL, 1798327426959, 4954087427118, 1798327427020, NULL, NULL, NULL, 0, 10, 60000, 1, 0, 0, 1, 5, 10, 5, false, 'delayed', 'tenants', 'send', '{}', NULL, NULL, NULL, 'golden', 'VunNuF3lC63w2qr2naEKdH', NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, 'approval', 1, NULL);
INSERT INTO golden.job VALUES ('held', 1798327426862411, -1798327426862414, NULL, 1798327427163, 253402300799000, 1798327427208, NULL, NULL, NULL, 0, 10, 60000, 1, 0, 0, 1, 5, 10, 5, false, 'delayed', 'tenants', 'send', '{}', NULL, NULL, NULL, 'golden', '1M23kumsfBCvmL8MgM63jP', NULL, NULL, NULL, '{}', NULL, '{}', NULL, 'acme', 2, NULL, NULL, NULL, NULL, NULL, 'group', 1798327427219, NULL, NULL, NULL, '{3,1000}', NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('ordinary', 0, 1799170534058346, NULL, 1799170534209, 1799170534209, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'ready', 'ranked', 'send', '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('ranked-child', 0, -16215227975423637, NULL, 1799170534230, 1799170534230, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'ready', 'ranked', 'send', '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, 'ranked-parent', 1799170534098, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('ranked-parent', 1799170534058341, 1799170534058348, NULL, 1799170534098, 4954930534236, 1799170534143, NULL, NULL, NULL, 0, 10, 60000, 1, 0, 0, 1, 5, 10, 5, false, 'delayed', 'ranked', 'send', '{}', NULL, NULL, NULL, 'web-1', 'fLMyzejOK5HBMTNGWoLe0P', NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, 'children', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('continued', 1799170534058343, -34229626484905616, NULL, 1799170534154, 1799170534256, 1799170534160, NULL, NULL, NULL, 0, 10, 60000, 1, 0, 0, 1, 5, 10, 5, false, 'ready', 'ranked', 'send', '{}', NULL, NULL, NULL, 'web-1', 'hh5OaMptuZj+LEkaLR8LjL', NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, 0, NULL);
INSERT INTO golden.job VALUES ('sleeper', 1799170534058358, 1799170534058359, NULL, 1799170534297, 4954930534337, 1799170534316, NULL, NULL, NULL, 0, 10, 60000, 1, 0, 0, 1, 5, 10, 5, false, 'delayed', 'tenants', 'send', '{}', NULL, NULL, NULL, 'web-1', 'pkx9mfp3HuF7q4Ny6wrLud', NULL, NULL, NULL, '{}', NULL, '{}', NULL, 'kept', 5, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, true);
INSERT INTO golden.job VALUES ('not-started', 0, 1799170534058365, NULL, 1799170534368, 253402300799000, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'delayed', 'tenants', 'send', '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, 'kept', 5, NULL, NULL, NULL, NULL, NULL, 'group', 1799170534368, NULL, NULL, NULL, NULL, NULL, NULL, true);
INSERT INTO golden.job VALUES ('lender', 1799170534058364, 1799170534058371, NULL, 1799170534343, 4954930534391, 1799170534360, NULL, NULL, NULL, 0, 10, 60000, 1, 0, 0, 1, 5, 10, 5, false, 'delayed', 'tenants', 'send', '{}', NULL, NULL, NULL, 'web-1', 'yD5Ag194YxBjB5HfHdnTuf', NULL, NULL, NULL, '{}', NULL, '{}', NULL, 'kept', 5, NULL, NULL, NULL, NULL, NULL, 'children', NULL, NULL, NULL, NULL, NULL, NULL, NULL, false);
INSERT INTO golden.job VALUES ('borrower', 0, 1799170534058374, NULL, 1799170534378, 1799170534378, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'ready', 'tenants', 'send', '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, 'kept', 5, NULL, NULL, NULL, 'lender', 1799170534343, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, true);
INSERT INTO golden.job VALUES ('polling', 1799458378734445, 1799458378734447, NULL, 1799458378801, 4795378378897, 1799458378874, NULL, NULL, NULL, 0, 10, 60000, 1, 0, 0, 1, 5, 10, 5, false, 'delayed', 'polls', 'send', '{}', NULL, NULL, NULL, 'web-1', 'OpvA2QKxA4IxqI5wWQZ3Y5', NULL, NULL, NULL, '{}', NULL, '{}', NULL, 'ordered', 1, NULL, NULL, NULL, NULL, NULL, 'children', NULL, NULL, NULL, NULL, NULL, NULL, -1, NULL);
INSERT INTO golden.job VALUES ('behind', 0, 1799458378734450, NULL, 1799458378801, 1799458378801, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'ready', 'polls', 'send', '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, 'ordered', 1, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);
INSERT INTO golden.job VALUES ('last-child', 0, 1799458378734446, NULL, 1799458378884, 1799458378884, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'ready', 'children', 'send', '{}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL, NULL, NULL, NULL, NULL, NULL, 'polling', 1799458378801, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL);

INSERT INTO golden.paused VALUES ('paused', NULL);
INSERT INTO golden.paused VALUES ('timed', 4951867993295);

INSERT INTO golden.record VALUES ('golden', 'name', 'text', 1798267993308, NULL);

INSERT INTO golden.saved VALUES ('parent', 1798258776729, 'outcomes', 'finished-child', 'done', 'outcome', false, NULL, NULL, NULL);
INSERT INTO golden.saved VALUES ('awaiting', 1798327426959, 'signals', 'approval key a key', NULL, '"first"', false, NULL, 1798327426862402, 1798327427037);
INSERT INTO golden.saved VALUES ('awaiting', 1798327426959, 'signals', 'other seq 1798327426862404', NULL, 'null', false, NULL, 1798327426862404, 1798327427087);
INSERT INTO golden.saved VALUES ('parent', 1798258776729, 'steps', 'step', NULL, 'value', false, 'note', NULL, NULL);
INSERT INTO golden.saved VALUES ('continued', 1799170534154, 'signals', 'go seq 1799170534058350', NULL, 'null', false, NULL, 1799170534058350, 1799170534246);

INSERT INTO golden.schedule VALUES ('nightly', 'opaque', 4102444800000);

SELECT pg_catalog.setval('golden.tick', 1799458378734450, true);

ALTER TABLE ONLY golden.format
    ADD CONSTRAINT format_pkey PRIMARY KEY (version);

ALTER TABLE ONLY golden.group_hold
    ADD CONSTRAINT group_hold_pkey PRIMARY KEY (queue, grp);

ALTER TABLE ONLY golden.group_override
    ADD CONSTRAINT group_override_pkey PRIMARY KEY (queue, grp);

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

CREATE INDEX group_hold_expiry ON golden.group_hold USING btree (expires_at) WHERE (wake_at IS NULL);

CREATE INDEX group_hold_wake ON golden.group_hold USING btree (wake_at) WHERE (wake_at IS NOT NULL);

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

CREATE INDEX job_kept ON golden.job USING btree (queue, grp, golden.kept_status(state, waits_for, grp_keep, started_at, attempts, requeues, releases), turn) WHERE (grp_keep IS NOT NULL);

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

CREATE TRIGGER on_state_change AFTER UPDATE OF turn ON golden.job FOR EACH ROW WHEN (((COALESCE(new.grp, new.parent, new.waits_for, new.unique_key, new.awaited_signal) IS NOT NULL) OR COALESCE(new.remove_on_done, new.remove_on_dead, new.emptied))) EXECUTE FUNCTION golden.on_state_change();

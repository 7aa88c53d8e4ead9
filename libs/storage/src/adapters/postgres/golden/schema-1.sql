-- A pg_dump of the schema as orchd 0.2.0 (426c20e) wrote it.

CREATE SCHEMA golden;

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
    result text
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
    version integer NOT NULL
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
    queue text NOT NULL COLLATE pg_catalog."C"
);

CREATE TABLE golden.schedule (
    name text NOT NULL COLLATE pg_catalog."C",
    text text NOT NULL,
    due_at bigint
);

CREATE SEQUENCE golden.tick
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;

INSERT INTO golden.format VALUES (1);

INSERT INTO golden.job VALUES ('done', 1798258133312363, 1798258133312364, NULL, 1798258133321, 1798258133321, 1798258133327, 1798258133330, NULL, NULL, 5000, 1, 2, 1, 0, 0, 0, 5, 10, 9, false, 'done', 'mail', 'send', 'é🙂 0 1 '' \', 'key', 'print', '{"tenant":"acme"}', 'web-1', NULL, NULL, NULL, NULL, '{}', NULL, '{}', 'result');
INSERT INTO golden.job VALUES ('dead', 1798258133312368, 1798258133312369, NULL, 1798258133332, 1798258133337, 1798258133338, 1798258133339, NULL, 1798258133339, 0, 10, 60000, 2, 2, 0, 0, 5, 10, 5, false, 'dead', 'mail', 'send', '{"to":"dead"}', NULL, NULL, NULL, 'web-1', 'fZTYzavoHNEwjmhw+JvaZB', 'failed', 'second', 'mail.js:12', '{"1798258133337	timeout		first"}', NULL, '{}', NULL);
INSERT INTO golden.job VALUES ('active', 1798258133312371, 1798258133312370, 4954018133343, 1798258133340, 1798258133340, 1798258133341, NULL, NULL, NULL, 0, 10, 60000, 1, 0, 0, 0, 5, 10, 5, false, 'active', 'mail', 'send', '{"to":"active"}', NULL, NULL, NULL, 'web-1', NULL, NULL, NULL, NULL, '{}', '{"percent":50,"note":"half"}', '{"a line"}', NULL);
INSERT INTO golden.job VALUES ('cancelled', 0, 1798258133312373, NULL, 1798258133344, 1798258133344, NULL, 1798258133346, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'cancelled', 'mail', 'send', '{"to":"cancelled"}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL);
INSERT INTO golden.job VALUES ('delayed', 0, 1798258133312374, NULL, 1798258133347, 4954018133347, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'delayed', 'mail', 'send', '{"to":"delayed"}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL);
INSERT INTO golden.job VALUES ('ready', 0, 1798258133312375, NULL, 1798258133348, 1798258133348, NULL, NULL, NULL, NULL, 0, 10, 60000, 0, 0, 0, 0, 5, 10, 5, false, 'ready', 'mail', 'send', '{"to":"ready"}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, '{}', NULL, '{}', NULL);

INSERT INTO golden.paused VALUES ('paused');

INSERT INTO golden.schedule VALUES ('nightly', 'opaque', 4102444800000);

SELECT pg_catalog.setval('golden.tick', 1798258133312375, true);

ALTER TABLE ONLY golden.format
    ADD CONSTRAINT format_pkey PRIMARY KEY (version);

ALTER TABLE ONLY golden.idle
    ADD CONSTRAINT idle_pkey PRIMARY KEY (queue, process);

ALTER TABLE ONLY golden.job
    ADD CONSTRAINT job_pkey PRIMARY KEY (id);

ALTER TABLE ONLY golden.paused
    ADD CONSTRAINT paused_pkey PRIMARY KEY (queue);

ALTER TABLE ONLY golden.schedule
    ADD CONSTRAINT schedule_pkey PRIMARY KEY (name);

CREATE INDEX handed_out_at ON golden.handed_out USING btree (queue, at);

CREATE INDEX job_active ON golden.job USING btree (queue) WHERE (state = 'active'::text);

CREATE INDEX job_dead ON golden.job USING btree (turn) WHERE (state = 'dead'::text);

CREATE INDEX job_dead_id ON golden.job USING btree (id) WHERE (state = 'dead'::text);

CREATE INDEX job_delayed ON golden.job USING btree (run_at, turn) WHERE (state = 'delayed'::text);

CREATE INDEX job_finished ON golden.job USING btree (turn) WHERE (state = ANY (ARRAY['done'::text, 'cancelled'::text]));

CREATE UNIQUE INDEX job_key ON golden.job USING btree (dedupe_key) WHERE (dedupe_key IS NOT NULL);

CREATE INDEX job_ready ON golden.job USING btree (queue, type, priority DESC, turn) WHERE (state = 'ready'::text);

CREATE INDEX schedule_due ON golden.schedule USING btree (due_at);

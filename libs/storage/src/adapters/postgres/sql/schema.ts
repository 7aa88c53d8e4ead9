/**
 * What makes a schema of version n one of version n + 1, from an empty one on. A step that was released never changes: a new one is added.
 * In all statements `orchd.` stands for the schema in use.
 */
export const MIGRATIONS: readonly string[] = [
  `
CREATE TABLE orchd.format (version int PRIMARY KEY); -- without a key, a database that publishes all tables would refuse its updates
INSERT INTO orchd.format VALUES (0);

-- Gives epochs (R3) and turns (R10): both only rise.
CREATE SEQUENCE orchd.tick;

CREATE TABLE orchd.job (
  id text COLLATE "C" PRIMARY KEY,
  epoch bigint NOT NULL DEFAULT 0,
  turn bigint NOT NULL, -- its place among the ready, or among the finished
  lease_until bigint, -- null unless active
  created_at bigint NOT NULL,
  run_at bigint NOT NULL,
  started_at bigint,
  finished_at bigint,
  finished_since bigint, -- of an imported job: what its age is counted from, where the clocks of the two storages differ
  error_at bigint,
  timeout_ms bigint NOT NULL,
  backoff_base bigint NOT NULL,
  backoff_cap bigint NOT NULL,
  starts int NOT NULL DEFAULT 0,
  attempts int NOT NULL DEFAULT 0,
  requeues int NOT NULL DEFAULT 0,
  releases int NOT NULL DEFAULT 0,
  max_attempts smallint NOT NULL,
  max_requeues smallint NOT NULL,
  priority smallint NOT NULL,
  cancel_requested boolean NOT NULL DEFAULT false,
  state text COLLATE "C" NOT NULL,
  queue text COLLATE "C" NOT NULL,
  type text COLLATE "C" NOT NULL,
  payload text NOT NULL,
  dedupe_key text COLLATE "C",
  fingerprint text COLLATE "C",
  meta text, -- JSON
  holder text, -- the process that claimed it last
  settle text COLLATE "C", -- digest of the last nack, release or requeue (R4)
  error_code text,
  error_message text,
  error_place text,
  earlier_errors text[] NOT NULL DEFAULT '{}', -- instant, code, place and the beginning of the message between tabs, the oldest first
  progress text,
  log text[] NOT NULL DEFAULT '{}',
  result text
) WITH (fillfactor = 70); -- room for the next version of a row on its own page

CREATE UNIQUE INDEX job_key ON orchd.job (dedupe_key) WHERE dedupe_key IS NOT NULL;
CREATE INDEX job_ready ON orchd.job (queue, type, priority DESC, turn) WHERE state = 'ready';
CREATE INDEX job_delayed ON orchd.job (run_at, turn) WHERE state = 'delayed';
CREATE INDEX job_active ON orchd.job (queue) WHERE state = 'active'; -- without lease_until, so that an extend touches no index
CREATE INDEX job_finished ON orchd.job (turn) WHERE state IN ('done', 'cancelled');
CREATE INDEX job_dead ON orchd.job (turn) WHERE state = 'dead';
CREATE INDEX job_dead_id ON orchd.job (id) WHERE state = 'dead'; -- for lists

CREATE TABLE orchd.schedule (name text COLLATE "C" PRIMARY KEY, text text NOT NULL, due_at bigint);
CREATE INDEX schedule_due ON orchd.schedule (due_at);

CREATE TABLE orchd.paused (queue text COLLATE "C" PRIMARY KEY);

-- Which processes wait for jobs of a queue: only then an enqueue has to notify, which costs all commits of the database their speed.
CREATE UNLOGGED TABLE orchd.idle (
  queue text COLLATE "C",
  process text COLLATE "C",
  until bigint NOT NULL,
  PRIMARY KEY (queue, process)
);

-- What claims with a rate have handed out.
CREATE UNLOGGED TABLE orchd.handed_out (queue text COLLATE "C" NOT NULL, at bigint NOT NULL, jobs int NOT NULL, per_ms bigint NOT NULL);
CREATE INDEX handed_out_at ON orchd.handed_out (queue, at);

-- Inserts jobs whose id or key may be in use, in a transaction of the application's: 'made', or none of them and 'taken' or 'busy'. The block is a
-- savepoint within one statement. One that the client set would also roll back what the application sends meanwhile.
CREATE FUNCTION orchd.try_insert(jobs orchd.job[]) RETURNS text LANGUAGE plpgsql SET lock_timeout = '1s' AS $$
BEGIN
  INSERT INTO orchd.job SELECT * FROM unnest(jobs);
  RETURN 'made';
EXCEPTION
  WHEN unique_violation THEN RETURN 'taken';
  WHEN lock_not_available OR deadlock_detected THEN RETURN 'busy';
END $$;
`,
];

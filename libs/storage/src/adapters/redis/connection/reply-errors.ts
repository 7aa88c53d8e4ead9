import { OrchdError } from '../../../contract/index.js';
import type { ScriptMode } from '../lua/script.js';

/** The namespace's slot is migrating to another Cluster node, and the command did not run. */
const MOVING = new Set(['ASK', 'TRYAGAIN']);

/** Redis did not run the command at all. */
const NOT_RUN = new Set([
  ...['READONLY', 'MOVED', 'CLUSTERDOWN', 'CROSSSLOT', 'MASTERDOWN', 'LOADING', 'BUSY', 'UNBLOCKED'],
  ...['MISCONF', 'NOREPLICAS', 'NOAUTH', 'WRONGPASS', 'NOPERM', 'NOSCRIPT'],
  // The scripts return this code themselves, before their first write.
  'MIGRATED',
]);

/** The connection leads to the wrong server or to one that is not ready, so it must be replaced. */
const WRONG_SERVER = new Set(['READONLY', 'MOVED', 'CLUSTERDOWN', 'MASTERDOWN', 'LOADING', 'UNBLOCKED', 'NOAUTH', 'WRONGPASS']);

/** Servers and proxies have no specific code for limits, unreachable backends and some failed logins. */
const TRANSIENT = /\bmax\b|limit|too many|time(d )?out|try again|unavailable|upstream|backend|connect|auth|password/i;

const REMEDIES: readonly (readonly [problem: RegExp, remedy: string])[] = [
  [/^NOPERM|ACL|The user executing/, "extend the user's ACL"],
  [/^WRONGTYPE/, 'choose a prefix that nothing else uses'],
  [/DB index|SELECT/, 'change the database number in the URL'],
];

const FULL =
  'Redis has reached its maxmemory limit. Raise maxmemory, or keep fewer finished jobs: lower keepFinished, or call ' +
  "queue.purge({ states: ['done'] }). Deleting a job frees its id and dedupe key. Dead jobs stay until they are deleted, and " +
  '"orchd top" shows which state has the most jobs';

/** Redis appends this to its reply to an unknown command. */
const QUOTED_ARGUMENTS = /, with args beginning with:.*/;

/**
 * Removes the failed command's arguments from an error of ioredis. They include passwords and payloads, and applications log errors with
 * all their causes.
 */
export function removeArguments(error: unknown): void {
  if (!(error instanceof Error)) return;
  const { command } = error as { command?: { args: unknown[] } };
  if (command) command.args = [];
  if (!QUOTED_ARGUMENTS.test(error.message)) return;
  error.message = error.message.replace(QUOTED_ARGUMENTS, '');
  error.stack &&= error.stack.replace(QUOTED_ARGUMENTS, '');
}

/** Returns the code of an error reply, which is its first word, or an empty string for any other error. */
export function replyCode(error: unknown): string {
  return error instanceof Error && error.name === 'ReplyError' ? (/^[A-Z]+/.exec(error.message)?.[0] ?? '') : '';
}

/** Checks whether a translated error means that the command is forbidden for this user, has been renamed or is not supported. */
export function isDenied(error: unknown): error is OrchdError {
  return error instanceof OrchdError && ['NOPERM', 'ERR'].includes(replyCode(error.cause));
}

/**
 * Explains a translated error of the first connection, or returns null if waiting may help. Waiting may also help with rejected credentials,
 * because a new user or a rotated password can take time to reach the server.
 */
export function startupError({ cause }: OrchdError): OrchdError | null {
  if (!(cause instanceof Error) || !['ERR', 'NOPERM', 'WRONGTYPE'].includes(replyCode(cause)) || TRANSIENT.test(cause.message)) return null;
  const remedy =
    REMEDIES.find(([problem]) => problem.test(cause.message))?.[1] ??
    'use Redis 7.0 or Valkey 7.2 or later, with INFO and Lua script flags (#!lua)';
  return new OrchdError('storage_unavailable', `Redis rejected a command that orchd requires: ${cause.message}; ${remedy}`, { cause });
}

/** Checks whether a translated error means that the namespace is being moved to another Cluster node. */
export function isMoving(error: OrchdError): boolean {
  return MOVING.has(replyCode(error.cause));
}

/** The server has closed the socket, so ioredis did not send the command. */
function isClosed(error: unknown): boolean {
  return error instanceof Error && error.message.startsWith("Stream isn't writeable");
}

/** Checks whether the connection must be replaced, because it is closed or leads to an unusable server. */
export function requiresReconnect(error: unknown): boolean {
  return isClosed(error) || WRONG_SERVER.has(replyCode(error));
}

/**
 * Converts an error into what the caller needs to know (R15). A rejected command had no effect. A write without a reply may have taken
 * effect, so its outcome is unknown.
 */
export function translate(error: unknown, mode: ScriptMode): OrchdError {
  if (error instanceof OrchdError) return error;
  removeArguments(error);
  const code = replyCode(error);
  const message = error instanceof Error ? error.message : String(error);
  if (code === 'OOM') return new OrchdError('storage_full', FULL, { cause: error });
  if (MOVING.has(code)) {
    return new OrchdError('storage_unavailable', 'the jobs are being moved to another node of the Redis Cluster', { cause: error });
  }
  if (mode === 'read' || NOT_RUN.has(code) || isClosed(error)) {
    return new OrchdError('storage_unavailable', `Redis is unavailable: ${message}`, { cause: error });
  }
  const what = code === '' ? 'Redis did not reply to the command' : 'the command failed in Redis and may have been partly applied';
  return new OrchdError('outcome_unknown', `${what}: ${message}`, { cause: error });
}

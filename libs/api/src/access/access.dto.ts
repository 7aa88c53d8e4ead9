import { IsInteger } from '../validation/dto-check.js';
import type { Scope } from './caller.js';

/** What the caller may do. */
export interface AccessDto {
  /** The name of the token or user. It is `api-token` for a token without a name, and `anonymous` if the API is open. */
  readonly name: string;
  readonly scopes: readonly Scope[];
  /** Whether the `redact` option masks parts of payloads for this caller. */
  readonly redacted: boolean;
}

/** How many entries of the audit trail are kept in the storage. */
export const KEPT_ENTRIES = 1000;

/** The query parameters of `GET /audit`. */
export class AuditQueryDto {
  /** How many entries to return. Default: 100. */
  @IsInteger(1, KEPT_ENTRIES)
  readonly limit?: number;
}

/** The job that a change applied to, as it was at that time. */
export interface AuditedJobDto {
  readonly type: string;
  /** The trace context is omitted, credentials are masked, and long values are shortened. It is absent if no entry remains. */
  readonly meta?: Readonly<Record<string, string>>;
}

/** One change that an operator made. */
export interface AuditEntryDto {
  /** When the change was made, in epoch ms. */
  readonly at: number;
  /** When the last step was made, in epoch ms, if the entry covers several steps of a bulk action. */
  readonly last_at?: number;
  /** The name of the token or user. */
  readonly who: string;
  /** The token of the remote client that reported the change through its own API. The service has verified this name, but not `who`. */
  readonly via?: string;
  /** The `operationId` of the route, such as `deleteJob`. */
  readonly action: string;
  /** The method and the path, such as `POST /jobs/a/delete`. */
  readonly call: string;
  /** The filter and the other fields of the query and the body. Payloads are omitted, credentials are masked, and long values are shortened. */
  readonly input: Readonly<Record<string, unknown>>;
  /** Present if the call applied to a single job. It remains after the job has been deleted. */
  readonly job?: AuditedJobDto;
  /** How many jobs, queues or other objects the call applied to. It is null if the call failed. */
  readonly count: number | null;
  /** The error code of a call that failed but may have made changes. */
  readonly error?: string;
}

/** The recent changes that operators made through any process. */
export interface AuditDto {
  /** The newest entry comes first. */
  readonly entries: readonly AuditEntryDto[];
}

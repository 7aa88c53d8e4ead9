export { isOrchdRoute } from './http/api-controller.js';
export type { CallerOptions, OrchdApiAsyncOptions, OrchdApiFactoryOptions, OrchdApiOptions } from './api-options.js';
export { OrchdApiModule } from './api.module.js';
export { OrchdExceptionFilter } from './http/orchd-exception.filter.js';
export type { ApiToken, Caller, NamedToken, Scope } from './access/caller.js';
export type { HttpErrorCode } from './http/http-problem.js';
export type { PayloadRules } from './jobs/job-request.js';
export type { Check } from './validation/check.js';
export { schemaCheck } from './validation/schema-check.js';

// Clients can import the types of all requests and responses.
export type { AccessDto, AuditDto, AuditedJobDto, AuditEntryDto, AuditQueryDto } from './access/access.dto.js';
export type { ErrorDto } from './http/error-answer.js';
export type * from './fleet/fleet.dto.js';
export type {
  BackoffDto,
  BatchRequestDto,
  DebounceDto,
  GroupDto,
  GroupRateDto,
  JobChangeDto,
  JobRequestDto,
  ReplaceDto,
  UniqueDto,
} from './jobs/job-request.dto.js';
export type * from './jobs/job.dto.js';
export type * from './jobs/timeline.dto.js';
export type * from './jobs/query.dto.js';
export type { AcceptedSignalDto } from './jobs/signals.controller.js';
export type * from './queues/group.dto.js';
export type * from './queues/queue.dto.js';
export type * from './schedules/schedule.dto.js';
export type * from './monitoring/stats.dto.js';
export type * from './work/work.dto.js';

// Applications do not need these helpers. They stay exported for existing code, and the reference leaves them out (ADR 0052).
export {
  /** @deprecated Internal to orchd. */ accessProblem,
  /** @deprecated Internal to orchd. */ authenticate,
  /** @deprecated Internal to orchd. */ foreignProblem,
} from './access/access.guard.js';
export { /** @deprecated Internal to orchd. */ assertTokens, /** @deprecated Internal to orchd. */ scopeProblem } from './access/caller.js';
export { /** @deprecated Internal to orchd. */ assertRedactPaths } from './access/redaction.js';
export {
  /** @deprecated Internal to orchd. */ type toProcessDto,
  /** @deprecated Internal to orchd. */ type toQueueOverride,
  /** @deprecated Internal to orchd. */ type toQueueSettingsDto,
} from './fleet/fleet.dto.js';
export { /** @deprecated Internal to orchd. */ errorAnswer } from './http/error-answer.js';
export { /** @deprecated Internal to orchd. */ HttpErrorFilter } from './http/http-error.filter.js';
export { /** @deprecated Internal to orchd. */ HttpProblem } from './http/http-problem.js';
export { /** @deprecated Internal to orchd. */ StorageStream } from './stream/storage-stream.js';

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

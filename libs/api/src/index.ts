export { isOrchdRoute } from './api-controller.js';
export type { CallerOptions, OrchdApiOptions } from './api-options.js';
export { OrchdApiModule } from './api.module.js';
export type { Caller, Scope } from './caller.js';
export type { PayloadRules } from './job-request.js';
export type { ApiToken, NamedToken } from './tokens.js';
export type { Check } from './validation/check.js';
export { schemaCheck } from './validation/schema-check.js';

// Clients can import the types of all requests and responses.
export type { AccessDto } from './dto/access.dto.js';
export type { AuditDto, AuditedJobDto, AuditEntryDto, AuditQueryDto } from './dto/audit.dto.js';
export type { BulkStepDto, SkippedJobsDto } from './dto/bulk.dto.js';
export type { ErrorDto } from './dto/error.dto.js';
export type * from './dto/fleet.dto.js';
export type {
  BackoffDto,
  BatchRequestDto,
  DebounceDto,
  GroupDto,
  JobChangeDto,
  JobRequestDto,
  ReplaceDto,
  UniqueDto,
} from './dto/job-request.dto.js';
export type {
  AcceptedBatchDto,
  AcceptedJobDto,
  ChildCountsDto,
  JobDto,
  JobErrorDto,
  JobGroupDto,
  JobPageDto,
  JobProgressDto,
  JobResultDto,
  ListedJobDto,
  QueueCountsDto,
  RedrivenDto,
  SavedPageDto,
  SavedValueDto,
  UniqueKeyDto,
} from './dto/job.dto.js';
export type * from './dto/query.dto.js';
export type * from './dto/queue.dto.js';
export type { ScheduleRequestDto, ScheduleTimingDto } from './dto/schedule-request.dto.js';
export type { ListedScheduleDto, NextRunsDto, ScheduleDto, ScheduleRunDto, SchedulesDto } from './dto/schedule.dto.js';
export type {
  ActivityDto,
  ErrorGroupDto,
  ErrorsDto,
  QueueRatesDto,
  StatsDto,
  StorageStatsDto,
  TypeFiguresDto,
  UnservedJobsDto,
  WorkerStatsDto,
} from './dto/stats.dto.js';
export type * from './dto/work.dto.js';

// A server that hosts the module can use these to reject a request before reading its body, in the same error format.
export { accessProblem, authenticate, foreignProblem } from './access.js';
export { scopeProblem } from './caller.js';
export { errorAnswer } from './error-answer.js';
export { HttpErrorFilter } from './http-error.filter.js';
export { StorageStream } from './stream/storage-stream.js';
export { HttpProblem, type HttpErrorCode } from './http-problem.js';

// Such a server can use these to validate its settings.
export { assertRedactPaths } from './redaction.js';
export { assertTokens } from './tokens.js';

import { Logger, Post, Req, Res, type OnApplicationBootstrap, type OnModuleDestroy } from '@nestjs/common';
import type { Job } from '@orchd/queue';
import { RemoteWorkers } from '@orchd/queue/internal';
import { StorageAdapter, type Lease } from '@orchd/storage/core';
import { setMaxListeners } from 'node:events';
import { ApiController } from '../http/api-controller.js';
import { callerOf } from '../access/caller.js';
import { errorAnswer, type ErrorDto } from '../http/error-answer.js';
import { AckRequestDto, ClaimRequestDto, ExtendRequestDto, NackRequestDto, ReleaseRequestDto } from './work.dto.js';
import type { ClaimedDto, ClaimedJobDto, ExtendedDto, SettledDto } from './work.dto.js';
import { whenGone, type HttpReply, type HttpRequest } from '../http/http-message.js';
import { invalidField } from '../http/http-problem.js';
import { Operation } from '../http/operation.js';
import { assertValid, isJsonObject } from '../validation/check.js';
import { dtoCheck, dtoFields, type DtoClass } from '../validation/dto-check.js';

const DEFAULT_LEASE_MS = 30_000;
const MAX_BATCH = 1000;
/** Each claim can return 1,000 jobs, so a batch of claims has a lower limit. */
const MAX_CLAIMS = 32;

const OK: SettledDto = { status: 'ok' };
const SETTLED = { 200: 'The outcome is durable.', 409: '`lease_lost`: the worker no longer holds the job.' };

type OneOrMany<T> = T | (T | ErrorDto)[];
type WithoutNulls<T> = { [Field in keyof T]: Exclude<T[Field], null> };

/** The protocol for workers in any language. The body of each call is one request or an array of them. */
@ApiController('work', { tag: 'Work' })
export class WorkController implements OnApplicationBootstrap, OnModuleDestroy {
  readonly #log = new Logger('HTTP');

  constructor(
    private readonly workers: RemoteWorkers,
    private readonly storage: StorageAdapter,
  ) {}

  /** A host that opens the storage later, as the service does, calls `start` itself. */
  onApplicationBootstrap(): void {
    if (this.storage.health().state === 'open') this.workers.start();
  }

  onModuleDestroy(): Promise<void> {
    return this.workers.stop();
  }

  /** Claim jobs. A batch of claims stops waiting as soon as one of them has jobs. */
  @Post('claim')
  @Operation({ id: 'claimJobs', scope: 'work', body: ClaimRequestDto, maxBatch: MAX_CLAIMS, responses: { 200: 'The jobs, if any.' } })
  claim(@Req() http: HttpRequest, @Res({ passthrough: true }) reply: HttpReply): Promise<OneOrMany<ClaimedDto>> {
    const gone = whenGone(reply);
    const batch = Array.isArray(http.body) ? new AbortController() : null;
    if (batch) {
      setMaxListeners(MAX_CLAIMS, batch.signal);
      gone.addEventListener('abort', () => batch.abort());
    }
    const caller = callerOf(http).name;
    return this.#each(ClaimRequestDto, http, MAX_CLAIMS, async (request) => {
      const { queue = 'default', types, limit = 1, wait_ms: waitMs = 0, lease_ms: leaseMs = DEFAULT_LEASE_MS, worker } = request;
      const key = request.key === undefined ? undefined : `${caller}\n${request.key}`;
      const jobs = await this.workers.claim({ queue, types, limit, waitMs, leaseMs, worker, key, signal: batch?.signal ?? gone });
      if (jobs.length > 0) batch?.abort();
      return { jobs: jobs.map((job) => this.#toDto(job)) };
    });
  }

  /** Extend the lease of a job, and report its progress. */
  @Post('extend')
  @Operation({
    id: 'extendLease',
    scope: 'work',
    body: ExtendRequestDto,
    maxBatch: MAX_BATCH,
    responses: { 200: 'The state of the lease.' },
  })
  extend(@Req() http: HttpRequest): Promise<OneOrMany<ExtendedDto>> {
    return this.#each(ExtendRequestDto, http, MAX_BATCH, async (request) => {
      const { lease_ms: leaseMs = DEFAULT_LEASE_MS, progress: percent, note } = request;
      const progress = percent === undefined && note === undefined ? undefined : { percent, note };
      const log = [request.log ?? []].flat();
      return { status: await this.workers.deliveries.extend({ lease: leaseOf(request), progress, log }, leaseMs) };
    });
  }

  /** Mark a job as done. */
  @Post('ack')
  @Operation({ id: 'ackJob', scope: 'work', body: AckRequestDto, maxBatch: MAX_BATCH, responses: SETTLED })
  ack(@Req() http: HttpRequest): Promise<OneOrMany<SettledDto>> {
    return this.#each(AckRequestDto, http, MAX_BATCH, async (request) => {
      await this.workers.deliveries.ack(leaseOf(request), request.result);
      return OK;
    });
  }

  /** Record a failed attempt. The job is retried if it has attempts left. */
  @Post('nack')
  @Operation({ id: 'nackJob', scope: 'work', body: NackRequestDto, maxBatch: MAX_BATCH, responses: SETTLED })
  nack(@Req() http: HttpRequest): Promise<OneOrMany<SettledDto>> {
    return this.#each(NackRequestDto, http, MAX_BATCH, async (request) => {
      const { message = 'the worker reported a failure', retry_in_ms: retryInMs, dead } = request;
      if (dead && retryInMs !== undefined) throw invalidField('retry_in_ms', 'cannot be combined with dead');
      const text = typeof message === 'string' ? message : JSON.stringify(message);
      await this.workers.deliveries.nack(leaseOf(request), { message: text, retryInMs, dead });
      return OK;
    });
  }

  /** Return a job to its queue without using an attempt. */
  @Post('release')
  @Operation({ id: 'releaseJob', scope: 'work', body: ReleaseRequestDto, maxBatch: MAX_BATCH, responses: SETTLED })
  release(@Req() http: HttpRequest): Promise<OneOrMany<SettledDto>> {
    return this.#each(ReleaseRequestDto, http, MAX_BATCH, async (request) => {
      await this.workers.deliveries.release(leaseOf(request), request.in_ms);
      return OK;
    });
  }

  /** The requests of a batch run concurrently, so that they share writes, and each of them succeeds or fails on its own. */
  async #each<T extends object, R>(
    dto: DtoClass<T>,
    { body }: HttpRequest,
    max: number,
    run: (request: WithoutNulls<T>) => Promise<R>,
  ): Promise<OneOrMany<R>> {
    const check = dtoCheck(dto);
    const one = async (sent: unknown): Promise<R> => {
      const request = withoutNulls(dto, sent);
      assertValid(check, request);
      return run(request as WithoutNulls<T>);
    };
    if (!Array.isArray(body)) return one(body);
    if (body.length > max) throw invalidField('body', `must not have more than ${max} items`);
    return Promise.all(body.map((request) => one(request).catch((error: unknown) => this.#toErrorDto(error))));
  }

  #toErrorDto(error: unknown): ErrorDto {
    const { body } = errorAnswer(error);
    if (body.code === 'internal') this.#log.error(`a request in a batch failed: ${String(error)}`, (error as Error | null)?.stack);
    return body;
  }

  #toDto(job: Job): ClaimedJobDto {
    const { id, epoch, queue, type, payload, meta = {}, attempts, maxAttempts } = job;
    const timeoutMs = this.workers.deliveries.timeoutOf(job);
    return { id, epoch, queue, type, payload, meta, attempt: attempts + 1, max_attempts: maxAttempts, timeout_ms: timeoutMs };
  }
}

function leaseOf({ id, epoch }: Lease): Lease {
  return { id, epoch };
}

/** Many languages serialize a field that is not set as null, so null means the same as an absent field. */
function withoutNulls(dto: DtoClass, request: unknown): unknown {
  if (!isJsonObject(request) || !Object.values(request).includes(null)) return request;
  return Object.fromEntries(Object.entries(request).filter(([name, value]) => value !== null || !dtoFields(dto).has(name)));
}

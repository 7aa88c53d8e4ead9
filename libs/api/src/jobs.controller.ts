import { Body, Delete, Get, HttpCode, Inject, Param, Post, Query, Req, Res } from '@nestjs/common';
import { QueueService } from '@orchd/queue';
import { OrchdError } from '@orchd/storage';
import { ApiController } from './api-controller.js';
import { API_OPTIONS, type OrchdApiOptions } from './api-options.js';
import { whenGone, type HttpReply, type HttpRequest } from './http-message.js';
import { toJobDto, toListedJobDto, type JobDto, type JobPageDto, type RedrivenDto } from './job.dto.js';
import { idempotencyKey, readBatch, readJob, refuseIdempotencyKey, type PayloadRules } from './job-request.js';
import { searchJobs } from './job-search.js';
import { readPage, readPatience, readText, readWait, refuseFields } from './query.js';

const NO_RULES: PayloadRules = { checks: new Map() };

/** What each call takes and answers: docs/openapi.json. */
@ApiController('jobs')
export class JobsController {
  readonly #rules: PayloadRules;

  constructor(
    private readonly queue: QueueService,
    @Inject(API_OPTIONS) { payloads = NO_RULES }: OrchdApiOptions,
  ) {
    this.#rules = payloads;
  }

  @Post()
  async accept(@Body() body: unknown, @Req() http: HttpRequest, @Res({ passthrough: true }) reply: HttpReply): Promise<object> {
    const { request, sentAs } = readJob(body, this.#rules, idempotencyKey(http));
    const { id, state, queue, type, created } = await this.queue.enqueue(request, { sentAs });
    reply.status(created ? 201 : 200).header('location', `${http.url.replace(/[/]?([?].*)?$/, '')}/${id}`);
    return { id, state, queue, type };
  }

  @Post('batch')
  async acceptBatch(@Body() body: unknown, @Req() http: HttpRequest, @Res({ passthrough: true }) reply: HttpReply): Promise<object> {
    refuseIdempotencyKey(http);
    const batch = await readBatch(body, this.#rules);
    const requests = batch.map(({ request }) => request);
    const outcomes = await this.queue.enqueueMany(requests, { sentAs: batch.map(({ sentAs }) => sentAs) });
    reply.status(outcomes.some(({ created }) => created) ? 201 : 200);
    return { ids: outcomes.map(({ id }) => id) };
  }

  @Get(':id')
  async get(
    @Param('id') id: string,
    @Query() query: Record<string, unknown>,
    @Res({ passthrough: true }) reply: HttpReply,
  ): Promise<JobDto> {
    const timeoutMs = readWait(query);
    const job = timeoutMs === 0 ? await this.queue.get(id) : await this.queue.waitFor(id, { timeoutMs, signal: whenGone(reply) });
    if (job === null) throw new OrchdError('not_found', 'there is no such job');
    return toJobDto(job);
  }

  @Get()
  async list(@Query() { text, patience_ms: patience, ...query }: Record<string, unknown>): Promise<JobPageDto> {
    const page = { ...readPage(query, ['state', 'queue', 'type', 'order', 'cursor']), ...readPatience(patience), brief: true };
    const { jobs, nextCursor } = await (text === undefined ? this.queue.list(page) : searchJobs(this.queue, page, readText(text)));
    return { jobs: jobs.map(toListedJobDto), next_cursor: nextCursor };
  }

  @Delete(':id')
  async cancel(@Param('id') id: string, @Res({ passthrough: true }) reply: HttpReply): Promise<JobDto> {
    const job = await this.queue.cancel(id);
    reply.status(job.state === 'cancelled' ? 200 : 202);
    return toJobDto(job);
  }

  @Post('redrive')
  @HttpCode(200)
  async redriveMany(@Query() query: Record<string, unknown>, @Body() body: unknown): Promise<RedrivenDto> {
    // Overlooked, it would redrive all there are.
    refuseFields(body, 'belongs into the query of this call');
    const { ids, nextCursor } = await this.queue.redriveMany(readPage(query, ['queue', 'type', 'cursor']));
    return { ids, next_cursor: nextCursor };
  }

  @Post(':id/run')
  @HttpCode(200)
  async run(@Param('id') id: string): Promise<JobDto> {
    return toJobDto(await this.queue.promote(id));
  }

  @Post(':id/redrive')
  @HttpCode(200)
  async redrive(@Param('id') id: string): Promise<JobDto> {
    return toJobDto(await this.queue.redrive(id));
  }

  @Post(':id/forget')
  @HttpCode(200)
  async forget(@Param('id') id: string): Promise<JobDto> {
    return toJobDto(await this.queue.forget(id));
  }
}

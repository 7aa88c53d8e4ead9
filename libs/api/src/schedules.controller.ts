import { Body, Delete, Get, HttpCode, Inject, Logger, Param, Post, Put, Query, Req, Res } from '@nestjs/common';
import { QueueService, type Schedule, type ScheduleRequest, type ScheduleTiming } from '@orchd/queue';
import { OrchdError } from '@orchd/storage';
import { ApiController } from './api-controller.js';
import { API_OPTIONS, type OrchdApiOptions } from './api-options.js';
import type { HttpReply, HttpRequest } from './http-message.js';
import { invalidField, invalidFields, type FieldProblems } from './http-problem.js';
import { idempotencyKey } from './job-request.js';
import { refuseFields, wholeNumber } from './query.js';
import { toListedScheduleDto, type ScheduleDto, type SchedulesDto } from './schedule.dto.js';
import { openApiCheck, type Check } from './schema-check.js';

interface TimingBody {
  readonly cron?: string | null;
  readonly time_zone?: string | null;
  readonly every_ms?: number | null;
}

interface ScheduleBody extends TimingBody, Omit<ScheduleRequest, keyof ScheduleTiming> {
  readonly if_version?: number;
}

const checkSchedule = openApiCheck('ScheduleRequest');
const checkTiming = openApiCheck('ScheduleTiming');

/** What each call takes and answers: docs/openapi.json. */
@ApiController('schedules')
export class SchedulesController {
  readonly #log = new Logger('schedules');

  constructor(
    private readonly queue: QueueService,
    @Inject(API_OPTIONS) private readonly options: OrchdApiOptions,
  ) {}

  @Get()
  async list(@Query() { text, overdue, ...query }: Record<string, unknown>): Promise<SchedulesDto> {
    refuseFields(query);
    if (text !== undefined && typeof text !== 'string') throw invalidField('text', 'must be given only once');
    if (overdue !== undefined && overdue !== 'true') throw invalidField('overdue', 'must be true');
    if (overdue && text !== undefined) throw invalidField('text', 'cannot be combined with overdue');
    const schedules = await (overdue ? this.queue.schedules.overdue() : this.queue.schedules.list({ text }));
    return { schedules: schedules.map(toListedScheduleDto) };
  }

  @Post('preview')
  @HttpCode(200)
  preview(@Body() body: unknown): Pick<ScheduleDto, 'next_runs'> {
    assertValid(checkTiming, body);
    return { next_runs: this.queue.schedules.preview(timingOf(body as TimingBody), { strict: true }) };
  }

  @Get(':name')
  async get(@Param('name') name: string): Promise<ScheduleDto> {
    const schedule = await this.queue.schedules.get(name);
    if (schedule === null) throw new OrchdError('not_found', 'there is no such schedule');
    return this.#dto(schedule);
  }

  @Put(':name')
  async put(
    @Param('name') name: string,
    @Query() query: unknown,
    @Body() body: unknown,
    @Res({ passthrough: true }) reply: HttpReply,
  ): Promise<ScheduleDto> {
    refuseFields(query, 'belongs into the body of this call');
    assertValid(checkSchedule, body);
    const { type, queue, payload, meta, missed, if_version: ifVersion, ...timing } = body as ScheduleBody;
    assertValid(this.options.payloads?.checks.get(type), payload, 'payload');
    const schedule = await this.queue.schedules.put(
      name,
      { type, queue, payload, meta, missed, ...timingOf(timing) },
      { ifVersion, strict: true },
    );
    reply.status(schedule.created ? 201 : 200);
    return this.#logged(schedule, 'saved');
  }

  @Delete(':name')
  async delete(
    @Param('name') name: string,
    @Query() { if_version: version, ...query }: Record<string, unknown>,
    @Body() body: object,
  ): Promise<ScheduleDto> {
    refuseFields(query);
    refuseFields(body, 'belongs into the query of this call');
    const ifVersion = version === undefined ? undefined : wholeNumber('if_version', version, 0, Number.MAX_SAFE_INTEGER);
    return this.#logged(await this.queue.schedules.delete(name, { ifVersion }), 'deleted');
  }

  @Post(':name/pause')
  @HttpCode(200)
  async pause(@Param('name') name: string, @Query() query: object, @Body() body: object): Promise<ScheduleDto> {
    refuseFields({ ...query, ...body });
    return this.#logged(await this.queue.schedules.pause(name), 'paused');
  }

  @Post(':name/resume')
  @HttpCode(200)
  async resume(@Param('name') name: string, @Query() query: object, @Body() body: object): Promise<ScheduleDto> {
    refuseFields({ ...query, ...body });
    return this.#logged(await this.queue.schedules.resume(name), 'resumed');
  }

  @Post(':name/run')
  @HttpCode(200)
  async run(@Param('name') name: string, @Query() query: object, @Body() body: object, @Req() http: HttpRequest): Promise<object> {
    refuseFields({ ...query, ...body });
    const { id, state, queue, type } = await this.queue.schedules.run(name, { dedupeKey: idempotencyKey(http) });
    return { id, state, queue, type };
  }

  #logged(schedule: Schedule, what: string): ScheduleDto {
    this.#log.log(`the schedule '${schedule.name}' is ${what}`);
    return this.#dto(schedule);
  }

  #dto(schedule: Schedule): ScheduleDto {
    const listed = toListedScheduleDto(schedule);
    const { nextAt } = schedule;
    const runs = nextAt === null ? [] : this.queue.schedules.preview(timingOf(listed)).filter((at) => at >= nextAt);
    return { ...listed, payload: schedule.payload, meta: schedule.meta, next_runs: runs };
  }
}

function assertValid(check: Check | undefined, value: unknown, path = ''): void {
  const problems: FieldProblems = new Map();
  check?.(value, problems, path);
  if (problems.size > 0) throw invalidFields(problems);
}

function timingOf({ cron, time_zone: timeZone, every_ms: everyMs }: TimingBody): ScheduleTiming {
  if ((cron == null) === (everyMs == null)) throw invalidField('cron', 'either this or every_ms is required, and not both');
  return { cron: cron ?? undefined, timeZone: timeZone ?? undefined, everyMs: everyMs ?? undefined };
}

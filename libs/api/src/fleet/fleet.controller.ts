import { Delete, Get, Post, Put, Req } from '@nestjs/common';
import { QueueService } from '@orchd/queue';
import { ApiController } from '../http/api-controller.js';
import { toProcessDto, toQueueOverride, toQueueSettingsDto } from './fleet-conversions.js';
import { QueueOverrideRequestDto, ResetQueueQueryDto } from './fleet.dto.js';
import type { ProcessIdDto, ProcessListDto, QueueSettingsDto, QueueSettingsListDto } from './fleet.dto.js';
import type { HttpRequest } from '../http/http-message.js';
import { invalidField } from '../http/http-problem.js';
import { Operation } from '../http/operation.js';
import { readBody, readQuery } from '../validation/dto-check.js';

const NO_PROCESS = 'There is no such process.';
const UNREADABLE = 'The service cannot decrypt the heartbeat of the process.';
const CHANGED = 'The settings no longer have the version `if_version`.';

@ApiController('', { tag: 'Fleet' })
export class FleetController {
  constructor(private readonly queue: QueueService) {}

  /** List the processes that have workers. A process that exits cleanly disappears, and a missing one after 30 minutes. */
  @Get('processes')
  @Operation({ id: 'listProcesses', scope: 'read', responses: { 200: 'The processes.' } })
  async processes(): Promise<ProcessListDto> {
    return { processes: (await this.queue.fleet.processes()).map(toProcessDto) };
  }

  /** Stop a process from claiming jobs. Its running jobs continue. */
  @Post('processes/:process/stop')
  @Operation({
    id: 'stopProcess',
    responses: { 200: 'The order is stored. It holds until the process is resumed or restarted.', 404: NO_PROCESS, 409: UNREADABLE },
  })
  async stop(@Req() { params: { process: id } }: HttpRequest<'process'>): Promise<ProcessIdDto> {
    await this.queue.fleet.stopClaiming(id);
    return { id };
  }

  /** Let a stopped process claim jobs again. */
  @Post('processes/:process/resume')
  @Operation({ id: 'resumeProcess', responses: { 200: 'The order is stored.', 404: NO_PROCESS, 409: UNREADABLE } })
  async resume(@Req() { params: { process: id } }: HttpRequest<'process'>): Promise<ProcessIdDto> {
    await this.queue.fleet.resumeClaiming(id);
    return { id };
  }

  /** Remove a missing process from the list. */
  @Delete('processes/:process')
  @Operation({
    id: 'dismissProcess',
    responses: { 200: 'The process is no longer listed.', 404: NO_PROCESS, 409: 'The process is not missing.' },
  })
  async dismiss(@Req() { params: { process: id } }: HttpRequest<'process'>): Promise<ProcessIdDto> {
    await this.queue.fleet.dismiss(id);
    return { id };
  }

  /** List the settings of each queue, from the code of the running processes and from operators. */
  @Get('queue-settings')
  @Operation({ id: 'listQueueSettings', scope: 'read', responses: { 200: 'The settings.' } })
  async settings(): Promise<QueueSettingsListDto> {
    return { queues: (await this.queue.fleet.queueSettings()).map(toQueueSettingsDto) };
  }

  /** Override the settings of a queue in all processes. The body replaces an earlier override as a whole. */
  @Put('queue-settings/:queue')
  @Operation({
    id: 'overrideQueueSettings',
    body: QueueOverrideRequestDto,
    responses: { 200: 'The override is stored, and survives restarts.', 409: CHANGED },
  })
  async override(@Req() http: HttpRequest<'queue'>): Promise<QueueSettingsDto> {
    const { if_version: ifVersion, ...body } = readBody(QueueOverrideRequestDto, http);
    if (Object.keys(body).length === 0) throw invalidField('body', 'must set workers, rate or max_active');
    await this.queue.fleet.overrideQueue(http.params.queue, toQueueOverride(body), { ifVersion });
    return this.#settingsOf(http.params.queue);
  }

  /** Remove the override of a queue, so that each process uses its own settings again. */
  @Delete('queue-settings/:queue')
  @Operation({ id: 'resetQueueSettings', query: ResetQueueQueryDto, responses: { 200: 'The queue has no override.', 409: CHANGED } })
  async reset(@Req() http: HttpRequest<'queue'>): Promise<QueueSettingsDto> {
    const { if_version: ifVersion } = readQuery(ResetQueueQueryDto, http);
    await this.queue.fleet.resetQueue(http.params.queue, { ifVersion });
    return this.#settingsOf(http.params.queue);
  }

  async #settingsOf(queue: string): Promise<QueueSettingsDto> {
    const settings = (await this.queue.fleet.queueSettings()).find((each) => each.queue === queue);
    return toQueueSettingsDto(settings ?? { queue, override: null, version: 0, fromCode: [], disagreements: [] });
  }
}

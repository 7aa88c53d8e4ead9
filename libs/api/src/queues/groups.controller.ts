import { Delete, Get, Post, Put, Req } from '@nestjs/common';
import { QueueService } from '@orchd/queue';
import { ApiController } from '../http/api-controller.js';
import type { HttpRequest } from '../http/http-message.js';
import { invalidField } from '../http/http-problem.js';
import { Operation } from '../http/operation.js';
import { readBody, readQuery } from '../validation/dto-check.js';
import { GroupKeyQueryDto, GroupOverrideDto, ListGroupsQueryDto, PauseGroupQueryDto } from './group.dto.js';
import type { GroupListDto, GroupStatusDto, OverriddenGroupDto, PausableGroupDto } from './group.dto.js';
import { LIMITS, type GroupOverride, type GroupStatus } from '@orchd/storage/core';

@ApiController('queues', { tag: 'Queues' })
export class GroupsController {
  constructor(private readonly queue: QueueService) {}

  /** List the largest groups of a queue. Only groups that have waiting jobs, are paused or have an override are listed. */
  @Get(':queue/groups')
  @Operation({ id: 'listGroups', scope: 'read', query: ListGroupsQueryDto, responses: { 200: 'The groups.' } })
  async list(@Req() http: HttpRequest<'queue'>): Promise<GroupListDto> {
    const { limit, key, paused_first: pausedFirst } = readQuery(ListGroupsQueryDto, http);
    const { groups, isPartial } = await this.queue.groups(http.params.queue, { limit, key, pausedFirst: pausedFirst === 'true' });
    return { groups: groups.map(toGroupStatusDto), partial: isPartial };
  }

  /** Pause a group. Ready jobs can still start. The others, including sleeping workflows, wait until it is resumed or `for_ms` has passed. */
  @Post(':queue/groups/pause')
  @Operation({
    id: 'pauseGroup',
    scope: 'operate',
    query: PauseGroupQueryDto,
    responses: { 200: 'The group is paused, and stays paused across restarts.' },
  })
  async pause(@Req() http: HttpRequest<'queue'>): Promise<PausableGroupDto> {
    const { queue } = http.params;
    const { key, for_ms: forMs } = readQuery(PauseGroupQueryDto, http);
    await this.queue.pauseGroup(queue, key, { forMs });
    return { queue, key, paused: true };
  }

  /** Resume a group. This also lifts a hold that a rate limit has caused. */
  @Post(':queue/groups/resume')
  @Operation({ id: 'resumeGroup', scope: 'operate', query: GroupKeyQueryDto, responses: { 200: 'The group is not held.' } })
  async resume(@Req() http: HttpRequest<'queue'>): Promise<PausableGroupDto> {
    const { queue } = http.params;
    const { key } = readQuery(GroupKeyQueryDto, http);
    await this.queue.resumeGroup(queue, key);
    return { queue, key, paused: false };
  }

  /** Override the limit or the rate of a group, also for the jobs that already wait. The body replaces an earlier override as a whole. */
  @Put(':queue/groups/override')
  @Operation({
    id: 'overrideGroup',
    scope: 'operate',
    query: GroupKeyQueryDto,
    body: GroupOverrideDto,
    responses: { 200: 'The override is stored, and survives restarts.' },
  })
  async override(@Req() http: HttpRequest<'queue'>): Promise<OverriddenGroupDto> {
    const { queue } = http.params;
    const { key } = readQuery(GroupKeyQueryDto, http);
    const { limit, rate } = readBody(GroupOverrideDto, http);
    if (limit === undefined && rate === undefined) throw invalidField('body', 'must set limit or rate');
    await this.queue.overrideGroup(queue, key, { limit, rate: rate && { jobs: rate.jobs, perMs: rate.per_ms } });
    return { queue, key, override: { limit, rate } };
  }

  /** Remove the override of a group, so that each job's own limit and rate apply again. */
  @Delete(':queue/groups/override')
  @Operation({ id: 'resetGroup', scope: 'operate', query: GroupKeyQueryDto, responses: { 200: 'The group has no override.' } })
  async reset(@Req() http: HttpRequest<'queue'>): Promise<OverriddenGroupDto> {
    const { queue } = http.params;
    const { key } = readQuery(GroupKeyQueryDto, http);
    await this.queue.overrideGroup(queue, key, null);
    return { queue, key, override: null };
  }
}

function toGroupStatusDto({ key, waiting, slots, oldestAt, nextLimit, hold, override }: GroupStatus): GroupStatusDto {
  // A storage records a pause without a limit as one of 100 years.
  const never = Date.now() + LIMITS.durationMs / 2;
  const holdDto = hold && { reason: hold.reason, until: hold.until < never ? hold.until : null };
  const limit = override?.limit ?? nextLimit;
  return { key, waiting, slots, limit, oldest_at: oldestAt, hold: holdDto, override: override && toOverrideDto(override) };
}

function toOverrideDto({ limit, rate }: GroupOverride): GroupOverrideDto {
  return { limit, rate: rate && { jobs: rate.jobs, per_ms: rate.perMs } };
}

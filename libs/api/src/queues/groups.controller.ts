import { Get, Post, Req } from '@nestjs/common';
import { QueueService } from '@orchd/queue';
import { ApiController } from '../http/api-controller.js';
import type { HttpRequest } from '../http/http-message.js';
import { Operation } from '../http/operation.js';
import { readQuery } from '../validation/dto-check.js';
import { GroupKeyQueryDto, ListGroupsQueryDto, PauseGroupQueryDto } from './group.dto.js';
import type { GroupListDto, GroupStatusDto, PausableGroupDto } from './group.dto.js';
import { LIMITS, type GroupStatus } from '@orchd/storage/core';

@ApiController('queues', { tag: 'Queues' })
export class GroupsController {
  constructor(private readonly queue: QueueService) {}

  /** List the largest groups of a queue. Only groups that have waiting jobs or are paused are listed. */
  @Get(':queue/groups')
  @Operation({ id: 'listGroups', scope: 'read', query: ListGroupsQueryDto, responses: { 200: 'The groups.' } })
  async list(@Req() http: HttpRequest<'queue'>): Promise<GroupListDto> {
    const { limit, key, paused_first: pausedFirst } = readQuery(ListGroupsQueryDto, http);
    const { groups, isPartial } = await this.queue.groups(http.params.queue, { limit, key, pausedFirst: pausedFirst === 'true' });
    return { groups: groups.map(toGroupStatusDto), partial: isPartial };
  }

  /** Pause a group. Jobs that already have a slot can still start, and the others wait until it is resumed or `for_ms` has passed. */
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
}

function toGroupStatusDto({ key, waiting, slots, oldestAt, hold }: GroupStatus): GroupStatusDto {
  // A storage records a pause without a limit as one of 100 years.
  const never = Date.now() + LIMITS.durationMs / 2;
  return { key, waiting, slots, oldest_at: oldestAt, hold: hold && { reason: hold.reason, until: hold.until < never ? hold.until : null } };
}

import { LIMITS } from '@orchd/storage/core';
import { IsDefined, IsIn, isObject, Length } from 'class-validator';
import { GroupRateDto, MAX_KEY_LENGTH } from '../jobs/job-request.dto.js';
import { IsInteger, Nested, Satisfies } from '../validation/dto-check.js';

/** Why a group starts no job for now. */
export interface GroupHoldDto {
  /** Its `rate` is used up, one of its jobs was `rate_limited` by another service, or an operator has `paused` it. */
  readonly reason: 'rate' | 'rate_limited' | 'paused';
  /** When the hold expires, in epoch ms. It is null if the group is paused until it is resumed. */
  readonly until: number | null;
}

/** Replaces the limit or the rate of every job in a group. An omitted field leaves each job its own value. */
export class GroupOverrideDto {
  /** How many jobs of the group may hold a slot at a time. */
  @IsInteger(1, LIMITS.groupLimit)
  readonly limit?: number;

  /** How often the group may start a job, or null for no rate. */
  @Satisfies((value) => value === null || isObject(value), { type: 'object', nullable: true })
  @Nested(() => GroupRateDto)
  readonly rate?: GroupRateDto | null;
}

/** A group that has waiting jobs, is paused or has an override. */
export interface GroupStatusDto {
  readonly key: string;
  /** How many jobs wait for a slot. */
  readonly waiting: number;
  /** How many jobs hold a slot. */
  readonly slots: number;
  /** The limit in force: that of the override, or else that of the first job in line. It is absent if there is neither. */
  readonly limit?: number;
  /** When the first job in line became due, in epoch ms. It is null if no job is waiting. */
  readonly oldest_at: number | null;
  /** It is null if the group is waiting only for a free slot. */
  readonly hold: GroupHoldDto | null;
  /** Present if the group has an override. */
  readonly override?: GroupOverrideDto;
}

/** The groups of a queue that have the most waiting jobs, largest first. */
export interface GroupListDto {
  readonly groups: readonly GroupStatusDto[];
  /** True if there was too much to examine. A larger group may then be missing, and the counts are lower bounds. */
  readonly partial: boolean;
}

/** A group that has just been paused or resumed. */
export interface PausableGroupDto {
  readonly queue: string;
  readonly key: string;
  readonly paused: boolean;
}

/** A group whose override has just been stored or removed. */
export interface OverriddenGroupDto {
  readonly queue: string;
  readonly key: string;
  readonly override: GroupOverrideDto | null;
}

/** The query parameters of `GET /queues/{queue}/groups`. */
export class ListGroupsQueryDto {
  /** The largest number of groups to return. Default: 20. */
  @IsInteger(1, LIMITS.groups)
  readonly limit?: number;

  /** Selects only the group with this key. */
  @Length(1, MAX_KEY_LENGTH)
  readonly key?: string;

  /** Lists paused groups before all others, so that `limit` does not hide them. */
  @IsIn(['true', 'false'])
  readonly paused_first?: 'true' | 'false';
}

/** The query parameter that selects the group to change. */
export class GroupKeyQueryDto {
  /** The group's key. It is not part of the path, because clients and proxies rewrite segments such as `..` and `%2F`. */
  @IsDefined()
  @Length(1, MAX_KEY_LENGTH)
  readonly key!: string;
}

/** The query parameters of `POST /queues/{queue}/groups/pause`. */
export class PauseGroupQueryDto extends GroupKeyQueryDto {
  /** Resumes the group after this many milliseconds. It never shortens an existing hold. Default: the pause does not expire. */
  @IsInteger(1, LIMITS.durationMs)
  readonly for_ms?: number;
}

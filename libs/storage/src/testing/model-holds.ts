// The reference model's rules for the time and the override of a group (R36, R44). No walk lasts long enough for a time to expire.
import type { GroupHoldReason, GroupOverride, GroupRate } from '../contract/index.js';
import type { ModelRequest } from './model-job.js';

interface GroupTime {
  readonly reason: GroupHoldReason;
  readonly until: number;
  /** True if a pause or hold relies on this time of a rate (R39). */
  readonly coversHold?: true;
}

/** The time and the override of each group. Every change returns a new object, so that copies of a model can share one. */
export class GroupRules {
  constructor(
    private readonly times: ReadonlyMap<string, GroupTime | undefined> = new Map(),
    private readonly overrides: ReadonlyMap<string, GroupOverride | undefined> = new Map(),
  ) {}

  /** Returns why the group admits no job, or undefined if it admits jobs. */
  reason(queue: string, key: string, now: number): GroupHoldReason | undefined {
    const time = this.times.get(`${queue} ${key}`);
    return time !== undefined && time.until > now ? time.reason : undefined;
  }

  override(queue: string, key: string): GroupOverride | undefined {
    return this.overrides.get(`${queue} ${key}`);
  }

  limit({ queue, group }: ModelRequest): number {
    return this.override(queue, group!.key)?.limit ?? group!.limit;
  }

  admits({ queue, group }: ModelRequest, now: number): boolean {
    return group === undefined || this.reason(queue, group.key, now) === undefined;
  }

  afterAdmission(request: ModelRequest, now: number): GroupRules {
    const { queue, group } = request;
    const rate = this.#rate(request);
    if (!group || !rate) return this;
    const interval = rate.perMs / rate.jobs;
    const until = Math.max(this.times.get(`${queue} ${group.key}`)?.until ?? -Infinity, now - rate.perMs + interval) + interval;
    return this.afterHold(queue, group.key, { reason: 'rate', until });
  }

  afterHold(queue: string, key: string, time: GroupTime): GroupRules {
    const before = this.times.get(`${queue} ${key}`);
    return this.#with(queue, key, before === undefined || time.until > before.until ? time : { ...before, coversHold: true });
  }

  afterRefund(request: ModelRequest): GroupRules {
    const { queue, group } = request;
    const rate = this.#rate(request);
    const time = this.times.get(`${queue} ${group?.key}`);
    if (!group || !rate || time?.reason !== 'rate' || time.coversHold) return this;
    return this.#with(queue, group.key, { reason: 'rate', until: time.until - rate.perMs / rate.jobs });
  }

  afterResume(queue: string, key: string): GroupRules {
    return this.#with(queue, key, undefined);
  }

  afterOverride(queue: string, key: string, override: GroupOverride | null): GroupRules {
    const name = `${queue} ${key}`;
    const next = new GroupRules(this.times, new Map(this.overrides).set(name, override ?? undefined));
    const isSameRate = JSON.stringify(this.override(queue, key)?.rate) === JSON.stringify(override?.rate);
    return isSameRate || this.times.get(name)?.reason !== 'rate' ? next : next.afterResume(queue, key);
  }

  #rate({ queue, group }: ModelRequest): GroupRate | null | undefined {
    const rate = group && this.override(queue, group.key)?.rate;
    return rate === undefined ? group?.rate : rate;
  }

  #with(queue: string, key: string, time: GroupTime | undefined): GroupRules {
    return new GroupRules(new Map(this.times).set(`${queue} ${key}`, time), this.overrides);
  }
}

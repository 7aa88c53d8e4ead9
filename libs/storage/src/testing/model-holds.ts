// The reference model's rules for the time of a group (R36). No walk lasts long enough for a time to expire.
import type { GroupHoldReason } from '../contract/index.js';
import type { ModelRequest } from './model-job.js';

interface GroupTime {
  readonly reason: GroupHoldReason;
  readonly until: number;
  /** True if a pause or hold relies on this time of a rate (R39). */
  readonly coversHold?: true;
}

/** The time of each group. Every change returns a new object, so that copies of a model can share one. */
export class GroupTimes {
  constructor(private readonly times: ReadonlyMap<string, GroupTime | undefined> = new Map()) {}

  /** Returns why the group admits no job, or undefined if it admits jobs. */
  reason(queue: string, key: string, now: number): GroupHoldReason | undefined {
    const time = this.times.get(`${queue} ${key}`);
    return time !== undefined && time.until > now ? time.reason : undefined;
  }

  admits({ queue, group }: ModelRequest, now: number): boolean {
    return group === undefined || this.reason(queue, group.key, now) === undefined;
  }

  afterAdmission({ queue, group }: ModelRequest, now: number): GroupTimes {
    if (group?.rate === undefined) return this;
    const { jobs, perMs } = group.rate;
    const interval = perMs / jobs;
    const until = Math.max(this.times.get(`${queue} ${group.key}`)?.until ?? -Infinity, now - perMs + interval) + interval;
    return this.afterHold(queue, group.key, { reason: 'rate', until });
  }

  afterHold(queue: string, key: string, time: GroupTime): GroupTimes {
    const before = this.times.get(`${queue} ${key}`);
    return this.#with(queue, key, before === undefined || time.until > before.until ? time : { ...before, coversHold: true });
  }

  afterRefund({ queue, group }: ModelRequest): GroupTimes {
    const time = this.times.get(`${queue} ${group?.key}`);
    if (group?.rate === undefined || time?.reason !== 'rate' || time.coversHold) return this;
    return this.#with(queue, group.key, { reason: 'rate', until: time.until - group.rate.perMs / group.rate.jobs });
  }

  afterResume(queue: string, key: string): GroupTimes {
    return this.#with(queue, key, undefined);
  }

  #with(queue: string, key: string, time: GroupTime | undefined): GroupTimes {
    return new GroupTimes(new Map(this.times).set(`${queue} ${key}`, time));
  }
}

// A parent with `keepSlot` is imported after its children, and so after the jobs that wait for its slot. Its group is held until it arrives.
import { LIMITS, type JobImporter, type MovedGroupHold, type StorageAdapter } from '../contract/index.js';

/** If a move is interrupted and never repeated, its holds expire. */
const HOLD_MS = 3_600_000;

type Group = Pick<MovedGroupHold, 'queue' | 'key'>;

/** Runs `moveJobs` while the target admits no job to a slot that a waiting parent keeps (R19). */
export async function reservingKeptSlots<T>(
  source: StorageAdapter,
  target: StorageAdapter & JobImporter,
  moveJobs: () => Promise<T>,
): Promise<T> {
  const groups = await groupsOfWaitingParents(source);
  if (groups.size === 0) return moveJobs();
  const until = Math.round(await target.wallTime()) + HOLD_MS;
  const isHeldLonger = async ({ queue, key }: Group): Promise<boolean> =>
    ((await target.groups(queue, { key })).groups[0]?.hold?.until ?? 0) > until;
  for (const [name, group] of groups) {
    if (await isHeldLonger(group)) groups.delete(name);
    else await target.importGroupHolds!([{ ...group, reason: 'rate_limited', until, expiresAt: until }]);
  }
  const result = await moveJobs();
  // An operator may have paused a group in the meantime.
  for (const group of groups.values()) if (!(await isHeldLonger(group))) await target.resumeGroup(group.queue, group.key);
  // Resuming has also deleted the times that were imported earlier.
  const { groupHolds = [] } = await source.exportAll();
  for await (const hold of groupHolds) if (groups.has(nameOf(hold))) await target.importGroupHolds!([hold]);
  return result;
}

/** It searches only the queues in which a job waits for a slot. */
async function groupsOfWaitingParents(source: StorageAdapter): Promise<Map<string, Group>> {
  const groups = new Map<string, Group>();
  for (const { queue, waitingForSlot } of await source.queues()) {
    if (waitingForSlot === undefined) continue;
    for (let cursor: string | null | undefined; cursor !== null;) {
      const page = await source.list({ queue, state: 'delayed', brief: true, limit: LIMITS.list, cursor });
      for (const { group, waitsFor, startedAt, lendsSlot } of page.jobs) {
        if (!group?.keepSlot || waitsFor !== 'children' || startedAt === null || lendsSlot) continue;
        groups.set(nameOf({ queue, key: group.key }), { queue, key: group.key });
      }
      cursor = page.nextCursor;
    }
  }
  return groups;
}

function nameOf({ queue, key }: Group): string {
  return `${queue} ${key}`;
}

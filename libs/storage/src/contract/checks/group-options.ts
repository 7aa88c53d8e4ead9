// Validates the group of a job, and the override of a group.
import { requireCapability } from '../capabilities.js';
import type { GroupOverride, GroupRate, JobGroup } from '../composition.js';
import { InvalidArgumentError } from '../errors.js';
import { LIMITS } from '../job-record.js';
import type { StorageCapabilities } from '../storage-status.js';
import { checkFlag, checkInteger, checkKey, checkObject } from './value-checks.js';

export function checkGroup(group: JobGroup): JobGroup {
  checkObject('group', group);
  const key = checkKey('group.key', group.key);
  const limit = checkInteger('group.limit', group.limit, 1, LIMITS.groupLimit);
  const checked = group.rate === undefined ? { key, limit } : { key, limit, rate: checkRate('group.rate', group.rate) };
  return checkFlag('group.keepSlot', group.keepSlot) ? { ...checked, keepSlot: true } : checked;
}

/** Returns a copy without the members that are undefined. */
export function checkOverride(capabilities: StorageCapabilities, override: GroupOverride | null): GroupOverride | null {
  requireCapability(capabilities, 'groupOverrides', 'override');
  if (override === null) return null;
  if (override?.limit === undefined && override?.rate === undefined) {
    throw new InvalidArgumentError('override', 'must have a limit or a rate, or be null to delete the override');
  }
  const { limit, rate } = override;
  return {
    ...(limit !== undefined && { limit: checkInteger('override.limit', limit, 1, LIMITS.groupLimit) }),
    ...(rate !== undefined && { rate: rate === null ? null : checkRate('override.rate', rate) }),
  };
}

function checkRate(field: string, rate: GroupRate): GroupRate {
  checkObject(field, rate);
  const jobs = checkInteger(`${field}.jobs`, rate.jobs, 1, LIMITS.rateJobs);
  return { jobs, perMs: checkInteger(`${field}.perMs`, rate.perMs, 1, LIMITS.groupRatePerMs) };
}

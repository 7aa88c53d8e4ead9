import type { GroupOverride } from '../../../contract/index.js';

/** The select list of the table `group_override` that {@link decodeOverride} reads. */
export const OVERRIDE_COLUMNS = `grp_limit, grp_rate[1] AS rate_jobs, grp_rate[2] AS rate_per_ms, grp_rate = '{}' AS removes_rate`;

export interface OverrideRow {
  readonly grp_limit: number | null;
  readonly rate_jobs: number | null;
  readonly rate_per_ms: number;
  readonly removes_rate: boolean | null;
}

/** Returns the values of the columns `grp_limit` and `grp_rate`, which are both null without an override. */
export function overrideValues(override: GroupOverride | null): [limit: number | null, rate: number[] | null] {
  const { limit = null, rate } = override ?? {};
  if (rate === undefined) return [limit, null];
  return [limit, rate === null ? [] : [rate.jobs, rate.perMs]];
}

/** Returns undefined if the group has no override. */
export function decodeOverride({ grp_limit, rate_jobs, rate_per_ms, removes_rate }: OverrideRow): GroupOverride | undefined {
  if (grp_limit === null && removes_rate === null) return undefined;
  return {
    ...(grp_limit !== null && { limit: grp_limit }),
    ...(removes_rate !== null && { rate: rate_jobs === null ? null : { jobs: rate_jobs, perMs: rate_per_ms } }),
  };
}

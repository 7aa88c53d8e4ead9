import { COMPOSED_FORMAT_VERSION, FORMAT_VERSION } from '../schema/format.js';
import { lazyModule } from './script.js';

/** The keys of groups, unique keys, children and saved values, which KEYS.md describes. */
export const COMPOSED_KEYS = `
local function composed_key(kind, name) return NS .. 'c:' .. kind .. ':' .. name end

-- The keys of saved values and children include the creation time, so that a later job with the same id inherits nothing.
local function owner_of(job) return job.id .. ' ' .. (created_at(job) or '') end
`;

/** Lists the keys that hold a job's steps, its signals and the outcomes of its children. */
export const SAVED_KEYS = `
local function saved_keys(owner)
  local prefix, suffix = NS .. 'c:', ':' .. owner
  return prefix .. 'steps' .. suffix, prefix .. 'steps-names' .. suffix, prefix .. 'outcomes' .. suffix,
    prefix .. 'outcomes-names' .. suffix, prefix .. 'tally' .. suffix, prefix .. 'signals' .. suffix, prefix .. 'signal-heads' .. suffix
end
`;

/** Raises the format version. A script must do this before it stores anything of a higher format, because other scripts skip those keys until then. */
export const RAISE_FORMAT = `
local raised_to = ${FORMAT_VERSION}
local function raise_format(version)
  version = version or ${COMPOSED_FORMAT_VERSION}
  if raised_to >= version then return end
  raised_to = version
  local format = redis.call('HMGET', FORMAT, 'version', 'probed')
  local stored = tonumber(format[1] or ${FORMAT_VERSION}) or math.huge
  if stored < version then redis.call('HSET', FORMAT, 'version', version) end
  if stored == ${FORMAT_VERSION} then redis.call('HSET', FORMAT, 'probed5', format[2] or '') end
end

local function needs_format_5(job)
  return job.limit or job.parent_at or job.unique_until or job.waits or job.rm_done or job.rm_dead or job.emptied
    or job.options.format
end
`;

/**
 * Unique keys (R24). The index stores the last job that took a key, and that job's hash decides whether it still holds the key. Claims and
 * acks therefore do not have to maintain the index.
 */
export const UNIQUE_KEYS = lazyModule(
  'unique_keys',
  ['unique_index', 'unique_index_of', 'holds_unique_key', 'find_holder', 'unindex_unique_key'],
  `
local function unique_index(type_name, key) return composed_key('unique', type_name .. ' ' .. key) end

local function unique_index_of(job) return job.unique_until and unique_index(job.options.type, read_text(job, 'unique') or '') end

local function holds_unique_key(job)
  return job.unique_until and not is_finished(job.is) and (job.unique_until == 'finished' or not job.run)
end

local function find_holder(index)
  local id = redis.call('GET', index)
  local job = id and read_job(id)
  return job and job.options and holds_unique_key(job) and unique_index_of(job) == index and job
end

local function unindex_unique_key(job)
  local index = job.options and unique_index_of(job)
  if index and redis.call('GET', index) == job.id then redis.call('UNLINK', index) end
end
`,
);

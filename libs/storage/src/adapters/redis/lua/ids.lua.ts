/** The number of ids in a chunk: enough to amortize the cost of its key, and few enough to search it quickly. */
const CHUNK = 32;

/**
 * The index of all job ids in ascending order, which lists use. It is a directory of chunks, and each chunk is a Redis list. A single
 * sorted set would take three times the memory and need a search for every insert. Ids that arrive in order fill one chunk after another,
 * and other ids split chunks.
 *
 * Invariant: an id is in the chunk with the greatest start that is not above the id. The first chunk starts at the empty string.
 */
export const ID_CHUNKS = `
local CHUNK, CHUNKS = ${CHUNK}, NS .. 'ids'

-- Compares bytes, because Lua's < depends on the server's locale. Generated ids share a long prefix, which is skipped 8 bytes at a time.
local function is_below(left, right)
  local from = 1
  while from <= #left and string.sub(left, from, from + 7) == string.sub(right, from, from + 7) do from = from + 8 end
  for at = from, math.min(#left, #right) do
    local left_byte, right_byte = string.byte(left, at), string.byte(right, at)
    if left_byte ~= right_byte then return left_byte < right_byte end
  end
  return #left < #right
end

local function chunk_key(start) return NS .. 'i:' .. start end

local function ids_of(start) return redis.call('LRANGE', chunk_key(start), 0, -1) end

local function start_below(id)
  return redis.call('ZREVRANGEBYLEX', CHUNKS, '[' .. id, '-', 'LIMIT', 0, 1)[1] or ''
end

local function start_above(id)
  return redis.call('ZRANGEBYLEX', CHUNKS, '(' .. id, '+', 'LIMIT', 0, 1)[1]
end
`;

export const IDS = `${ID_CHUNKS}
local function has_id(id)
  return redis.call('LPOS', chunk_key(start_below(id)), id) ~= false
end

-- Returns ids below the cursor in descending order. An empty cursor starts at the highest id.
local function ids_before(cursor, count)
  local ids = {}
  local start = cursor == '' and (redis.call('ZREVRANGEBYLEX', CHUNKS, '+', '-', 'LIMIT', 0, 1)[1] or '') or start_below(cursor)
  while start and #ids < count do
    local chunk = ids_of(start)
    for at = #chunk, 1, -1 do
      if #ids < count and (cursor == '' or is_below(chunk[at], cursor)) then ids[#ids + 1] = chunk[at] end
    end
    start, cursor = redis.call('ZREVRANGEBYLEX', CHUNKS, '(' .. start, '-', 'LIMIT', 0, 1)[1], ''
  end
  return ids
end

-- Returns ids above the cursor in ascending order. It stops at before_id, which is optional.
local function ids_after(cursor, count, before_id)
  local ids = {}
  local start = start_below(cursor)
  while start and #ids < count do
    for _, id in ipairs(ids_of(start)) do
      if before_id and not is_below(id, before_id) then return ids end
      if #ids < count and (cursor == '' or is_below(cursor, id)) then ids[#ids + 1] = id end
    end
    start, cursor = start_above(start), ''
  end
  return ids
end
`;

/** Adds ids that are not in the index yet. An enqueue needs no more, and each unused function would slow it down. */
export const ADD_IDS = `
local function belongs(id, start, following)
  return not is_below(id, start) and (not following or is_below(id, following))
end

-- An existing list with this name is left over from a deleted directory.
local function create_chunk(start)
  redis.call('UNLINK', chunk_key(start))
  redis.call('ZADD', CHUNKS, 0, start)
end

-- Appends ids[from] and all later ids to a chunk that holds "size" ids, and creates further chunks as needed.
local function append(start, size, ids, from)
  while ids[from] do
    if size >= CHUNK then
      start, size = ids[from], 0
      create_chunk(start)
    end
    local last = math.min(from + CHUNK - size, #ids + 1) - 1
    redis.call('RPUSH', chunk_key(start), unpack(ids, from, last))
    size, from = size + last - from + 1, last + 1
  end
end

-- Inserts the ids that are not above the highest stored id, and returns the position of the first remaining one. Few calls get here, so
-- the helpers are nested to avoid creating their closures on every call.
local function insert_ids(ids, highest)
  local function insert_one(start, id)
    local all = ids_of(start)
    local low, high = 1, #all + 1
    while low < high do
      local middle = math.floor((low + high) / 2)
      if is_below(all[middle], id) then low = middle + 1 else high = middle end
    end
    if all[low] == id then return end
    if not all[low] then redis.call('RPUSH', chunk_key(start), id) else redis.call('LINSERT', chunk_key(start), 'BEFORE', all[low], id) end
    if #all < CHUNK then return end
    local upper = redis.call('LRANGE', chunk_key(start), CHUNK / 2, -1)
    redis.call('LTRIM', chunk_key(start), 0, CHUNK / 2 - 1)
    create_chunk(upper[1])
    append(upper[1], 0, upper, 1)
  end

  -- Merges ids[from] to ids[last], which all belong in this chunk.
  local function insert(start, ids, from, last)
    if from == last then return insert_one(start, ids[from]) end
    local merged = {}
    for _, old in ipairs(ids_of(start)) do
      while from <= last and is_below(ids[from], old) do
        merged[#merged + 1] = ids[from]
        from = from + 1
      end
      if ids[from] == old then from = from + 1 end
      merged[#merged + 1] = old
    end
    for at = from, last do merged[#merged + 1] = ids[at] end
    redis.call('UNLINK', chunk_key(start))
    append(start, 0, merged, 1)
  end

  local from = 1
  while ids[from] and not is_below(highest, ids[from]) do
    local below = start_below(ids[from])
    local following, last = start_above(below), from
    while last < #ids and not is_below(highest, ids[last + 1]) and belongs(ids[last + 1], below, following) do last = last + 1 end
    insert(below, ids, from, last)
    from = last + 1
  end
  return from
end

-- The caller reports whether the ids are sorted, as generated ids are. Checking that here would double the cost.
local function add_ids(ids, ascending)
  if not ids[1] then return end
  if not ascending then table.sort(ids, is_below) end
  local start = redis.call('ZREVRANGE', CHUNKS, '0', '0')[1]
  if not start then
    start = ''
    create_chunk(start)
  end
  local highest, from = redis.call('LINDEX', chunk_key(start), '-1') or start, 1
  if not is_below(highest, ids[1]) then
    from = insert_ids(ids, highest)
    start = redis.call('ZREVRANGE', CHUNKS, '0', '0')[1]
  end
  if ids[from] then append(start, redis.call('LLEN', chunk_key(start)), ids, from) end
end
`;

/** Also removes ids that are in the index. */
export const CHANGE_IDS = `${ADD_IDS}
local function remove_ids(ids)
  local start, following = nil, nil
  local function drop_if_empty()
    if start and start ~= '' and redis.call('EXISTS', chunk_key(start)) == 0 then redis.call('ZREM', CHUNKS, start) end
  end
  for _, id in ipairs(ids) do
    if not start or not belongs(id, start, following) then
      drop_if_empty()
      start = start_below(id)
      following = start_above(start)
    end
    redis.call('LREM', chunk_key(start), 1, id)
  end
  drop_if_empty()
end
`;

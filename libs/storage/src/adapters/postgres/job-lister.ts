import { endCursorText, readEndCursor, type JobPage, type ListQuery } from '../../contract/index.js';
import type { JobRow } from './job-fields.js';
import type { PostgresConnections } from './postgres-connections.js';
import { decodeJob } from './row-codec.js';
import { BY_INDEX, LIST, LIST_DOWN, LIST_ENDED } from './sql/read.js';

const FIRST_PAGE = { position: Number.MAX_SAFE_INTEGER, id: '' };

export async function listJobs(
  connections: PostgresConnections,
  { cursor, state, queue, type, order, limit = 100, brief = false }: ListQuery,
): Promise<JobPage> {
  const rest = [queue ?? null, type ?? null, limit, brief];
  const page = <R extends JobRow>(rows: R[], cursorAt: (row: R) => string): JobPage => {
    return { jobs: rows.map(decodeJob), nextCursor: rows.length < limit ? null : cursorAt(rows.at(-1)!) };
  };
  if (order !== 'ended') {
    return page(
      await connections.run<JobRow>(order === 'newest' ? LIST_DOWN : LIST, [cursor ?? null, state ?? null, ...rest]),
      ({ id }) => id as string,
    );
  }
  const from = cursor === undefined ? FIRST_PAGE : readEndCursor(cursor);
  const rows = await connections.transaction('scan', async (run) => {
    await run(BY_INDEX);
    return run<JobRow & { id: string; turn: number }>(LIST_ENDED[state as keyof typeof LIST_ENDED], [from.position, from.id, ...rest]);
  });
  return page(rows, ({ turn, id }) => endCursorText({ position: turn, id }));
}

/** What the page shows. It is kept in the URL fragment, so it survives a reload, can be shared, and works with the back button. */
export interface Address {
  readonly view: View;
  readonly state?: string;
  readonly queue?: string;
  readonly type?: string;
  /** Text to search for in the error, type or ID. */
  readonly text?: string;
  readonly group?: string;
  readonly parent?: string;
  /** With `group`, the delayed jobs that wait for a slot are listed instead of the other delayed jobs. */
  readonly waits?: string;
  readonly order?: string;
  readonly cursor?: string;
  /** The job that is open next to the list. */
  readonly job?: string;
  /** The cursors of the open job's steps, open children and finished children. */
  readonly steps?: string;
  readonly open?: string;
  readonly outcomes?: string;
}

export const VIEWS = ['overview', 'jobs', 'workers', 'schedules'] as const;
export type View = (typeof VIEWS)[number];

export function readAddress(hash: string): Address {
  const [, name = '', query = ''] = /^#?[/]?([a-z]*)[?]?(.*)$/s.exec(hash) ?? [];
  const view = VIEWS.find((known) => known === name);
  // Older links have no view: `#state=dead&queue=mail`.
  if (view === undefined && hash.includes('=')) return { ...Object.fromEntries(new URLSearchParams(hash.replace(/^#/, ''))), view: 'jobs' };
  return { ...Object.fromEntries(new URLSearchParams(query)), view: view ?? 'overview' };
}

/** Builds a link, leaving out empty and undefined parts. */
export function linkTo({ view, ...parts }: Address): string {
  const query = new URLSearchParams(Object.entries(parts).filter((entry): entry is [string, string] => Boolean(entry[1])));
  return `#/${view}${query.size > 0 ? `?${query.toString()}` : ''}`;
}

/** Builds a link to the first page of the same list, with some parts changed. */
export function listWith(address: Address, change: Partial<Address>): string {
  return linkTo({ ...withJob(address, undefined), view: 'jobs', cursor: undefined, ...change });
}

export function isSameList(one: Address, other: Address): boolean {
  return linkTo(withJob(one, undefined)) === linkTo(withJob(other, undefined));
}

/** Opens another job next to the same list, or closes the open one. */
export function withJob(address: Address, job: string | undefined): Address {
  return { ...address, job, steps: undefined, open: undefined, outcomes: undefined };
}

/** Whether a filter other than the state applies, so that the counts of the states do not describe the list. */
export function isNarrowed({ queue, type, text, group, parent }: Address): boolean {
  return [queue, type, text, group, parent].some(Boolean);
}

/** Returns the filters of `GET /jobs` that select the list. */
export function filtersOf({ state, queue, type, text, group, parent, waits }: Address): Readonly<Record<string, string | undefined>> {
  const waitsFor = waits === 'group' ? 'group' : 'time,children';
  return { state, queue, type, text, group, parent, waits_for: state === 'delayed' ? waitsFor : undefined };
}

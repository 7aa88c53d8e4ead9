/** What the page shows. It is kept in the URL fragment, so it survives a reload, can be shared, and works with the back button. */
export interface Address {
  readonly view: View;
  readonly state?: string;
  readonly queue?: string;
  readonly type?: string;
  /** Text to search for in the error, type or ID. */
  readonly text?: string;
  readonly order?: string;
  readonly cursor?: string;
  /** The job that is open next to the list. */
  readonly job?: string;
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
  return linkTo({ ...address, view: 'jobs', cursor: undefined, job: undefined, ...change });
}

export function isSameList(one: Address, other: Address): boolean {
  return linkTo({ ...one, job: undefined }) === linkTo({ ...other, job: undefined });
}

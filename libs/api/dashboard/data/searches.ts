// A search can be a secret, such as a card number that is redacted for readers. The browser's history outlives a caller, so addresses
// contain only a reference to the typed text, which this tab resolves until its caller changes.

const KEY = 'orchd.searches';
const REFERENCE = /^search-[0-9a-f]{16}$/;

/** The reference of each search, by its text. */
let references: Map<string, string> | undefined;

function known(): Map<string, string> {
  return (references ??= new Map(JSON.parse(sessionStorage.getItem(KEY) ?? '[]') as [string, string][]));
}

/** Keeps the text out of all addresses that are built from now on, and returns it. */
export function rememberSearch(text: string): string {
  if (text === '' || known().has(text)) return text;
  // A counter would make the address of an earlier caller refer to a search of the next one.
  const [random] = crypto.getRandomValues(new BigUint64Array(1));
  known().set(text, `search-${random!.toString(16).padStart(16, '0')}`);
  sessionStorage.setItem(KEY, JSON.stringify([...known()]));
  return text;
}

export function clearSearches(): void {
  sessionStorage.removeItem(KEY);
  references = undefined;
}

export function hideSearch(text: string): string {
  return known().get(text) ?? text;
}

/** Returns undefined for a search of another tab or caller. */
export function resolveSearch(value: string): string | undefined {
  return REFERENCE.test(value) ? [...known()].find(([, reference]) => reference === value)?.[0] : value;
}

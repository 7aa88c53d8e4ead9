// The page renders a view after its URL has changed, which is too late for the browser to restore the scroll position.

import { isSameList, readAddress, type Address } from '../data/address.js';

history.scrollRestoration = 'manual';

let key = entryKey();
/** The position that the current history entry should have. It is null once the page has scrolled there. */
let target: number | null = savedPosition();

/** Returns the key under which the position of the current history entry is saved. A new entry gets a new key. */
function entryKey(): string {
  if (typeof history.state !== 'string') history.replaceState(`orchd-scroll-${Math.random()}`, '');
  return history.state as string;
}

function savedPosition(): number | null {
  const saved = sessionStorage.getItem(key);
  return saved === null ? null : Number(saved);
}

function savePosition(): void {
  sessionStorage.setItem(key, String(target ?? scrollY));
}

/** Opening a job next to its list, or filtering the charts, changes only a part of the page. */
function isSamePage(from: Address, to: Address): boolean {
  return isSameList(from, to) || (from.view === 'overview' && to.view === 'overview');
}

/**
 * Scrolls a new page to its top, and a page that was visited before to where the user left it.
 *
 * @param isComplete whether all parts of the page have loaded. Until then, the page may be too short for its position.
 */
export function restoreScroll(isComplete: boolean): void {
  if (target === null) return;
  scrollTo(0, target);
  if (isComplete || Math.abs(scrollY - target) < 1) target = null;
}

addEventListener('hashchange', ({ oldURL }) => {
  savePosition();
  key = entryKey();
  target = savedPosition() ?? (isSamePage(readAddress(new URL(oldURL).hash), readAddress(location.hash)) ? target : 0);
});
addEventListener('pagehide', savePosition);

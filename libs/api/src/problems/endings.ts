import { count } from './format.js';
import type { Facts } from './problem.js';

/** Returns the line that appears under every headline. It is null if the counts are unknown. */
export function endingsLine({ errors }: Pick<Facts, 'errors'>): string | null {
  if (errors === null) return null;
  const { done, died, discarded, undone, expired } = errors.endings;
  const parts = [
    `${count(done)} done`,
    `${count(died)} died${discarded > 0 ? ` (${count(discarded)} discarded on purpose)` : ''}`,
    undone > 0 && `${count(undone)} failed and undone`,
    expired > 0 && `${count(expired)} expired`,
  ];
  return `Last 24 hours: ${parts.filter(Boolean).join(', ')}.`;
}

/**
 * Counts the typos between two names. A typo is a character that is added, missing or replaced, or a swap of two neighbours. The Levenshtein
 * distance would count a swap twice, and so put `PROT` as far from `PORT` as `POOL` is.
 */
export function nameDistance(a: string, b: string): number {
  // A row has the distances from one prefix of `a` to every prefix of `b`.
  let beforeLast: number[] = [];
  let last = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 0; i < a.length; i++) {
    const row = [i + 1];
    for (let j = 0; j < b.length; j++) {
      const replaced = last[j]! + (a[i] === b[j] ? 0 : 1);
      const swapped = i > 0 && j > 0 && a[i] === b[j - 1] && a[i - 1] === b[j] ? beforeLast[j - 1]! + 1 : replaced;
      row.push(Math.min(replaced, swapped, last[j + 1]! + 1, row[j]! + 1));
    }
    [beforeLast, last] = [last, row];
  }
  return last[b.length]!;
}

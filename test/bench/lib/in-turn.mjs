/**
 * Measures each variant once per round, and starts each round with a different one, so that a temporary slowdown affects all of them.
 * `variants` maps names to functions that measure once. Returns an array of results for each name.
 */
export async function inTurn(rounds, variants, progress = () => {}) {
  const names = Object.keys(variants);
  const results = Object.fromEntries(names.map((name) => [name, []]));
  for (let round = 0; round < rounds; round++) {
    for (let i = 0; i < names.length; i++) {
      const name = names[(round + i) % names.length];
      progress(`${name}, ${round + 1} of ${rounds}`);
      results[name].push(await variants[name]());
    }
  }
  return results;
}

/** Replaces the first match. It throws if there is none, so that a change in a tool's output cannot silently change the package. */
export function patch(text, pattern, replacement, file) {
  const patched = text.replace(pattern, () => replacement);
  if (patched === text) throw new Error(`cannot patch ${file}, because it does not contain ${pattern}`);
  return patched;
}

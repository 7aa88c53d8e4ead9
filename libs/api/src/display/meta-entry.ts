/** Removes the spaces that a person has typed between the name and the value of an entry such as `order: 4711`. */
export function typedMetaEntry(text: string): string {
  return text.replace(/(?<!\\):\s*/, ':');
}

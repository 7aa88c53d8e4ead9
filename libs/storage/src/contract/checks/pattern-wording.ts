/** Matches the source of a pattern for names: an optional class for the first character, a class for the others, and their number. */
const NAME_SOURCE = /^\^(\[A-Za-z(?:0-9)?\])?\[A-Za-z0-9([_.:~-]+)\](?:\{[01],(\d+)\}|\+)\$$/;

/** Describes the strings that the source of a pattern accepts, in words if it is a pattern for names. The result follows "must be". */
export function describePattern(source: string): string {
  const printable = /^\^\[ -~\]\{1,(\d+)\}\$$/.exec(source);
  if (printable) return `a string of 1..${printable[1]} printable ASCII characters`;
  const [, first, symbols, max] = NAME_SOURCE.exec(source) ?? [];
  if (symbols === undefined) return `a string that matches ${source}`;
  const length = max === undefined ? '' : `up to ${Number(max) + (first ? 1 : 0)} `;
  const start = first ? `, starting with a letter${first.includes('0-9') ? ' or digit' : ''}` : '';
  return `a string of ${length}ASCII letters, digits and the characters ${symbols.split('').join(' ')} (no spaces)${start}`;
}

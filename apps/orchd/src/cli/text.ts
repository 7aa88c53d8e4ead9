import { escapeControls, maskMeta, maskText } from '@orchd/api/display';

/** Escapes untrusted text so that it is safe to print on a terminal. */
export function plain(text: string): string {
  return escapeControls(text);
}

/** Shortens an error message to its first line, with credentials masked. */
export function firstLine(text: string, length: number): string {
  const line = plain(maskText(text.trimStart().split(/[\r\n]/, 1)[0]!));
  return line.length > length ? `${line.slice(0, length - 1)}…` : line;
}

/** Formats a duration with at most two units, such as `4 min 10 s`. */
export function age(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000));
  const units: readonly (readonly [number, string])[] = [
    [86_400, 'd'],
    [3600, 'h'],
    [60, 'min'],
    [1, 's'],
  ];
  const first = units.findIndex(([size]) => seconds >= size);
  if (first === -1) return '0 s';
  const [size, name] = units[first]!;
  const next = units[first + 1];
  const rest = next === undefined ? 0 : Math.floor((seconds % size) / next[0]);
  return `${Math.floor(seconds / size)} ${name}${rest > 0 ? ` ${rest} ${next![1]}` : ''}`;
}

export function count(n: number): string {
  return n.toLocaleString('en-US');
}

/** Formats a count with its noun, such as `3 jobs` or `1 job`. */
export function counted(n: number, noun: string): string {
  return `${count(n)} ${noun}${n === 1 ? '' : 's'}`;
}

export function abbreviatedList(items: readonly string[], max: number): string {
  const rest = items.length - max;
  return `${items.slice(0, max).join(', ')}${rest > 0 ? ` and ${rest} more` : ''}`;
}

/** Quotes a string for a POSIX shell, if it needs quotes. */
export function shellWord(text: string): string {
  return /^[\w:/.,+-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;
}

/** Formats each entry as `name=value`, with credentials masked. */
export function metaPairs(meta: Readonly<Record<string, string>>): string[] {
  return Object.entries(maskMeta(meta)).map(([name, value]) => `${name}=${value}`);
}

/** Each column is as wide as its longest cell, and numbers are aligned to the right. */
export function table(head: readonly string[], rows: readonly (readonly (string | number)[])[]): string {
  const cells = [head, ...rows.map((row) => row.map((cell) => (typeof cell === 'number' ? count(cell) : cell)))];
  const widths = head.map((_, column) => cells.reduce((width, row) => Math.max(width, row[column]!.length), 0));
  const isNumber = head.map((_, column) => rows.length > 0 && rows.every((row) => typeof row[column] === 'number'));
  const line = (row: readonly string[]): string =>
    row.map((cell, column) => (isNumber[column] ? cell.padStart(widths[column]!) : cell.padEnd(widths[column]!))).join('  ');
  return cells.map((row) => `${line(row).trimEnd()}\n`).join('');
}

/** Moves the columns that exceed `width` to lines below their row. The first column is never shortened, so that it can be copied. */
export function fittedTable(head: readonly string[], rows: readonly (readonly string[])[], width: number): string {
  for (let kept = head.length; ; kept--) {
    const [titles = [], ...cells] = [head, ...rows].map((row) => row.slice(0, kept));
    const [top, ...lines] = table(titles, cells).split(/(?<=\n)/);
    if (kept > 1 && [top!, ...lines].some((line) => line.length > width + 1)) continue;
    const below = (cell: string, i: number): string =>
      i < kept || /^-?$/.test(cell) ? '' : `  ${firstLine(`${head[i]!.toLowerCase()}: ${cell}`, width - 2)}\n`;
    return top! + rows.map((row, i) => lines[i]! + row.map(below).join('')).join('');
  }
}

/** A longer list of numbers is shortened to its first few. */
const MAX_NUMBERS = 32;
const FIRST_NUMBERS = 3;
/** Matches the reasons that `markOfLoss` writes, because an application may have its own member `$lost`. */
const LOSS = /^(a (Map|Set|Blob|File)$|longer than )/;

/** Formats a saved value or a result as one line of JSON, in which the parts that a person cannot read are summarized. */
export function valueText(value: unknown): string {
  const summary = valueSummary(value);
  if (summary !== undefined) return summary;
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map(valueText).join()}]`;
  const members = Object.entries(value).map(([name, member]) => `${JSON.stringify(name)}:${valueText(member)}`);
  return `{${members.join()}}`;
}

/** Describes a Buffer, a long list of numbers or the mark of a lost value. Returns undefined for any other value. */
export function valueSummary(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null) return undefined;
  if (Array.isArray(value)) {
    if (value.length <= MAX_NUMBERS || !value.every(isNumber)) return undefined;
    return `(${count(value.length)} numbers: ${value.slice(0, FIRST_NUMBERS).join(', ')}, …)`;
  }
  const { $lost: reason, type, data } = value as Record<string, unknown>;
  const size = Object.keys(value).length;
  if (size === 1 && typeof reason === 'string' && LOSS.test(reason)) return `(not stored, because it is ${reason})`;
  if (size !== 2 || type !== 'Buffer' || !Array.isArray(data) || !data.every(isNumber)) return undefined;
  return `(a Buffer of ${count(data.length)} ${data.length === 1 ? 'byte' : 'bytes'})`;
}

/** A BigInt is stored as a string of digits. */
function isNumber(item: unknown): boolean {
  return typeof item === 'number' || (typeof item === 'string' && /^-?\d{1,20}$/.test(item));
}

function count(items: number): string {
  return items.toLocaleString('en-US');
}

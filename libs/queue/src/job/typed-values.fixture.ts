/**
 * Describes a value with its types and the order of its members. Jest's matchers ignore that order, and the content of Temporal's types.
 */
export function describeValue(value: unknown): string {
  if (typeof value !== 'object' || value === null)
    return typeof value === 'string' ? JSON.stringify(value) : `${typeof value} ${String(value)}`;
  const type = Buffer.isBuffer(value) ? 'Buffer' : Object.prototype.toString.call(value).slice(8, -1);
  if (type === 'Date' || type.startsWith('Temporal.')) return `${type} ${JSON.stringify(value)}`;
  const items = type === 'ArrayBuffer' ? new Uint8Array(value as ArrayBuffer) : type === 'Object' ? Object.entries(value) : value;
  return `${type}(${Array.from(items as Iterable<unknown>, describeValue).join()})`;
}

import { describe, expect, it } from '@jest/globals';
import { hasMoreParts } from './json-body.js';

const hasMore = (json: string, most: number): boolean => hasMoreParts(Buffer.from(json), most);

describe('the number of parts in a JSON document', () => {
  it.each([
    ['1', 0],
    ['[]', 1],
    ['{"a":[{},[]],"b:":{}}', 7],
    ['["[[[[","{{{\\"[[","\\\\",[]]', 2],
    ['"žluťoučký [ kůň"', 0],
  ])('%s has %i', (json, parts) => {
    expect(hasMore(json, parts)).toBe(false);
    if (parts > 0) expect(hasMore(json, parts - 1)).toBe(true);
  });
});

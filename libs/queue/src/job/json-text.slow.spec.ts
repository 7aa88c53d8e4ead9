import { describe, expect, it } from '@jest/globals';
import { resultText } from './result-text.js';

describe('a result whose objects refer to each other', () => {
  /** Counts how often the members of its objects are read. */
  let reads = 0;
  const counted = <T extends object>(object: T): T =>
    new Proxy(object, { get: (target, name) => (reads++ < 0 ? 0 : (Reflect.get(target, name) as unknown)) });

  function links(count: number): object[] {
    const list = counted({ name: 'ul', children: [] as { next: unknown; link: object }[] });
    for (let i = 0; i < count; i++) {
      const item = counted({ parent: list, prev: list.children.at(-1), next: null, link: {} });
      item.link = counted({ parent: item, href: `/page/${i}` });
      if (item.prev) item.prev.next = item;
      list.children.push(item);
    }
    return list.children.map(({ link }) => link);
  }

  it.each([40, 4000])('is copied in proportion to its size, with the members of all %i items', (count) => {
    const value = links(count);
    reads = 0;
    const { text, losses } = resultText(value, 2 ** 24);
    expect((JSON.parse(text!) as { href: string }[]).map(({ href }) => href)).toEqual(value.map((_, i) => `/page/${i}`));
    expect(losses).toHaveLength(6);
    expect(reads).toBeLessThan(2_000_000 + 3000 * count);
    expect(text!.length).toBeLessThan(1_000_000 + 2000 * count);
  });
});

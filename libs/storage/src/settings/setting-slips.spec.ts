import { checkPostgresUrl } from '../adapters/postgres/postgres-options.js';
import { parseRedisUrl } from '../adapters/redis/connection/redis-url.js';
import { streamUrl } from '../adapters/remote/stream-url.js';

describe.each<[string, (url: string) => unknown]>([
  ['redis', parseRedisUrl],
  ['postgres', checkPostgresUrl],
  ['http', streamUrl],
])('a rejected %s URL', (scheme, parse) => {
  it.each(['${PRIVATE}', '$PRIVATE', `${scheme}://db:\${PRIVATE:-1}`, `${scheme}://db:$(PRIVATE)`])(
    'reports the variable in %s, without its name',
    (url) => {
      expect(() => parse(url)).toThrow(/^(?!.*PRIVATE).*not expanded/);
    },
  );

  it('reports no variable if it has none', () => expect(() => parse(`${scheme}://db:port`)).toThrow(/^(?!.*expanded)/));
});

it('accepts a password that looks like a variable', () => {
  expect(parseRedisUrl('redis://:${odd}@db').password).toBe('${odd}');
});

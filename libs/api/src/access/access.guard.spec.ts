import { describe, expect, it } from '@jest/globals';
import { accessProblem } from './access.guard.js';
import { secretProblem } from './caller.js';

const TOKEN = 'not-a-word-of-any-language';

function ask(headers: Record<string, string>, { method = 'POST', tokens = [] as string[] } = {}): string | null {
  return accessProblem({ method, headers: { host: 'x:8080', ...headers } }, tokens)?.code ?? null;
}

describe('a page from another origin', () => {
  it('can read but cannot change anything', () => {
    for (const site of ['cross-site', 'same-site'])
      expect(['POST', 'DELETE', 'GET'].map((method) => ask({ 'sec-fetch-site': site }, { method }))).toEqual([
        'foreign_origin',
        'foreign_origin',
        null,
      ]);
    for (const origin of ['http://evil.test', 'null', 'http://x', 'https://x:8080.evil.test'])
      expect(ask({ origin })).toBe('foreign_origin');
  });
});

describe('a page from the service itself can make changes', () => {
  it.each([
    { 'sec-fetch-site': 'same-origin' },
    { 'sec-fetch-site': 'none' },
    { origin: 'http://x:8080' },
    { origin: 'https://jobs.test', 'x-forwarded-host': 'jobs.test' },
    { origin: 'http://jobs.test:81', 'x-forwarded-host': 'Jobs.test:81, inner' },
    { origin: 'http://jobs.test', host: 'jobs.test:80' },
    { origin: 'https://jobs.test', host: 'jobs.test:443' },
  ] as Record<string, string>[])('behind proxies that forward its host: %j', (headers) => {
    expect(ask(headers)).toBeNull();
  });

  it('behind any proxy with the token', () => {
    const origin = 'http://jobs.test:81';
    expect(ask({ origin })).toBe('foreign_origin');
    expect(ask({ origin, authorization: `Bearer ${TOKEN}` }, { tokens: [TOKEN] })).toBeNull();
    expect(ask({ origin, authorization: `Bearer ${TOKEN}` })).toBe('foreign_origin');
    expect(ask({ origin }, { tokens: [TOKEN] })).toBe('unauthorized');
  });
});

it('checks a token of any length without exhausting the stack', () => {
  const long = 'x'.repeat(10_000_000);
  expect([long.slice(-15), long.slice(-16), long, `${long} `].map((token) => secretProblem(token) === null)).toEqual([
    false,
    true,
    true,
    false,
  ]);
});

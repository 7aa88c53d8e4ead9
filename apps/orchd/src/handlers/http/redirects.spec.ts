import { expect, it } from '@jest/globals';
import { redirected } from './redirects.js';

const KEPT = { 'orchd-job-key': 'a', 'Idempotency-Key': 'b', 'Stripe-Signature': 'c', 'X-Sig': 'd', 'X-Tenant': 'e' };
const CREDENTIALS = { Authorization: 'f', 'X-Api-Key': 'g', 'PRIVATE-TOKEN': 'h', 'X-Secret': 'i', 'X-Signature-Key': 'j' };

function follow(from: string, location: string): unknown[] {
  const request = { method: 'GET', url: new URL(from), headers: { ...KEPT, ...CREDENTIALS }, body: null, followsRedirects: true };
  const { headers, url } = redirected(request, 308, location);
  return [headers, url.password];
}

it.each([
  ['http://me:sesame@example.org/in', 'https://example.org/in'],
  ['http://me:sesame@example.org:8080/in', 'http://example.org:8080/other'],
  ['https://me:sesame@example.org/in', '/other'],
])('keeps the credentials from %s to %s', (from, location) => {
  expect(follow(from, location)).toEqual([{ ...KEPT, ...CREDENTIALS }, 'sesame']);
});

it.each(['https://www.example.org/in', 'https://example.org:8443/in', 'http://example.org/in'])(
  'sends no credentials to %s',
  (location) => {
    expect(follow('https://me:sesame@example.org/in', location)).toEqual([KEPT, '']);
  },
);

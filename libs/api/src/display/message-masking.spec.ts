import { expect, it } from '@jest/globals';
import { maskText } from './masking.js';
import { maskMessage } from './message-masking.js';

it.each([
  ['POST https://a.org/hooks/x?y=1: 500', 'POST https://a.org/[secret]: 500'],
  ['failed (HTTP://ada:pw@a.org:81/x), twice', 'failed (HTTP://ada:[secret]@a.org:81/[secret]), twice'],
  ['{"url":"https://a.org/x","b":"\\"https://a.org/y\\""}', '{"url":"https://a.org/[secret]","b":"\\"https://a.org/[secret]\\""}'],
  ['the response was 404: <p>Cannot POST /hooks/x</p> text/html', 'the response was 404: <p>Cannot POST /[secret]</p> text/html'],
  ['closed wss://a.org/v3/x', 'closed wss://a.org/[secret]'],
  [String.raw`{"url":"https:\/\/a.org\/hooks\/x"}`, String.raw`{"url":"https:\/\/a.org/[secret]"}`],
  [
    String.raw`sent {"user":"ada","password":"a\"b c","client_secret": "d"}`,
    'sent {"user":"ada","password":"[secret]","client_secret": "[secret]"}',
  ],
  [String.raw`sent "{\"password\":\"a\",\"n\":1}"`, String.raw`sent "{\"password\":\"[secret]\",\"n\":1}"`],
  ["sent { pwd: 'a', user: 'ada',\n    token: 'b' }", "sent { pwd: '[secret]', user: 'ada',\n    token: '[secret]' }"],
  ["sent {password: 'a',user:'ada',token:'b'}", "sent {password: '[secret]',user:'ada',token:'[secret]'}"],
  ["login:\n  password: 'a'", "login:\n  password: '[secret]'"],
  ['sent { "password" : "a", pwd: `b\'"` }', 'sent { "password" : "[secret]", pwd: `[secret]` }'],
  ["sent Map(1) { 'token' => 'a' }", "sent Map(1) { 'token' => '[secret]' }"],
  [`Unexpected token: '<' in {"password":"","tokens":"3"}`, `Unexpected token: '<' in {"password":"","tokens":"3"}`],
  ['https://a.org/ at file:///app/a.js:1:2 in /tmp/a', 'https://a.org/ at file:///app/a.js:1:2 in /tmp/a'],
])('masks %s for a reader, and changes nothing the second time', (text, expected) => {
  expect([maskMessage(text), maskMessage(expected)]).toEqual([expected, expected]);
});

it.each([
  ['https://a.org/services/T01/aB3dE5gH7jK9mN1pQ3sT5vW7', 'https://a.org/services/T01/[secret]'],
  ['https://a.org/bot123456:AAHdqTcvCH1vGWJxf/sendMessage', 'https://a.org/[secret]/sendMessage'],
  ['wss://a.org/aB3dE5gH7jK9mN1pQ3sT5vW7', 'wss://a.org/[secret]'],
  ['404: Cannot POST /aB3dE5gH7jK9mN1pQ3sT5vW7', '404: Cannot POST /[secret]'],
  ['https://a.org/orders/0b0e7a52-3f1c-4d5e-9a77-1c2d3e4f5a6b/ListAllShippingAddresses', undefined],
])('masks only a long, random segment of %s in log output', (url, expected = url) => {
  expect(maskText(url)).toBe(expected);
});

it.each(['aB3', 'a/', 'http://', '.', 'the response was 1: ', '"pwd":"', ', ', '{"a'])('masks a URL with megabytes of %s', (part) => {
  expect(maskMessage(`https://a.org/x${part.repeat(2 ** 21 / part.length)}`)).toMatch(/^https:\/\/a.org\/\[secret]/);
});

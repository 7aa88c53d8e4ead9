import { expect, it } from '@jest/globals';
import type { Job } from '@orchd/queue';
import { causeOf } from '@orchd/queue/internal';
import { addBlanks, mixedBlanks } from '../display/index.js';
import { maskMessages } from '../display/message-masking.js';
import { blanksOf } from './error-blanks.js';
import { labelOf } from './error-causes.js';
import type { BlankDto } from './stats.dto.js';

function blanksIn(...messages: string[]): BlankDto[] {
  return blanksOf(messages.map((message) => causeOf({ state: 'dead', error: { message } } as Job)!));
}

const listed = (blanks: readonly BlankDto[]): string[] =>
  blanks.map(({ values }) => values.map(({ text, jobs }) => `${text} ${jobs}`).join());
const rows = (...ids: number[]): BlankDto[] => blanksIn(...ids.map((id) => `no row ${id}`));

it('counts the values of each blank in both lines, most frequent first', () => {
  const blanks = blanksIn(...['Put', 'Get', 'Get'].map((action, i) => `call ${i % 2} of v1 failed:\n\ns3:${action}Object is denied`));
  expect(listed(blanks)).toEqual(['0 2,1 1', 'v1 3', 's3:GetObject 2,s3:PutObject 1']);
  expect(mixedBlanks(blanks)).toEqual([blanks[0], blanks[2]]);
});

it('lists five values, and keeps none if there are more', () => {
  expect(listed(rows(1, 2, 3, 4, 5))).toEqual(['1 1,2 1,3 1,4 1,5 1']);
  expect(rows(1, 2, 3, 4, 5, 6, 1)).toEqual([{ values: [] }]);
});

it('adds up the steps of a count only if the result covers all of their jobs', () => {
  const sum = (...steps: BlankDto[][]) => listed(steps.reduce<readonly BlankDto[] | undefined>(addBlanks, undefined)!);
  expect(sum(rows(1), rows(2, 2), rows(2))).toEqual(['2 3,1 1']);
  expect(sum(rows(1, 2, 3), rows(4, 5, 6), rows(1, 2))).toEqual(['']);
  expect(sum(rows(1, 2), rows(1, 2, 3, 4, 5, 6))).toEqual(['']);
  // A service of an older version reports no blanks.
  expect(sum(rows(1, 2), [])).toEqual(['']);
  expect(sum([], rows(1, 2))).toEqual([]);
});

it.each([
  'login failed with password=planted-#',
  "rejected: { password: 'planted-#' }",
  'rejected Bearer planted-#',
  'Cookie: a=planted-#; b=planted-#',
  'Command failed: mysql -u root --password planted-#',
  'cannot reach postgres://app:planted-#@db.example/shop',
  "invalid login:\n{ user: 'ada',\n  password: 'planted-#' }",
  'the response was 404: Cannot POST /hooks/planted-#',
])('hides the credential in %j', (message) => {
  const blanks = blanksIn(...['1', '2'].map((n) => message.replaceAll('#', n)));
  expect(JSON.stringify(blanks)).toMatch(/^(?!.*planted).*\[secret]/);
});

it.each([
  "invalid login:\n{ user: 'ada',\n  password: 'planted' }",
  "no access with password='planted' for ada",
  'POST https://a.example/hooks/planted failed',
])('hides from a reader the credential in the label of %j', (message) => {
  const label = labelOf([{ cause: causeOf({ state: 'dead', error: { message } } as Job)! }]);
  expect(JSON.stringify(maskMessages({ errors: [label] }))).toMatch(/^(?!.*planted).*\[secret]/);
});

it('does not reveal that a password equals a visible value', () => {
  expect(listed(blanksIn('user ada1 has password=ada1'))).toEqual(['ada1 1', '[secret] 1']);
});

it('keeps the values next to a credential', () => {
  const blanks = blanksIn('token=abc may not s3:Get', 'token=abc may not s3:Put');
  expect(listed(blanks)).toEqual(['s3:Get 1,s3:Put 1']);
});

it('shows the path of a URL, except to a reader', () => {
  const blanks = blanksIn('GET https://a.example/users failed', 'GET https://b.example/carts failed');
  expect(listed(blanks)).toEqual(['https://a.example/users 1,https://b.example/carts 1']);
  expect(listed(maskMessages({ blanks }).blanks)).toEqual(['https://a.example/[secret] 1,https://b.example/[secret] 1']);
});

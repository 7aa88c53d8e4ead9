import { expect, it } from '@jest/globals';
import { shorten } from '../handler/failure-text.js';
import type { Job } from '../job/job.js';
import { replayedMessage } from '../workflow/saved/stored-messages.js';
import { causeOf } from './error-cause.js';

function failed(message: string, change: Partial<Job> = {}): Job {
  return { queue: 'shop', type: 'charge', state: 'dead', log: [], error: { code: 'failed', message, at: 2 }, ...change } as Job;
}

const digestOf = (message: string, change?: Partial<Job>): string | undefined => causeOf(failed(message, change))?.digest;

it.each([
  ['invoice 3f9a01bc not found', 'invoice deadbeef not found'],
  ['session QwErTyUiOpAsDfGh is closed', 'session 7 is closed'],
  ['no route to api.shop.example for ada@shop.example', 'no route to 10.0.0.7 for bo@b.test'],
  ['GET https://a.example/x?y=z timed out', 'GET http://b.example timed out'],
  ["cannot open '/srv/Ada Lovelace'", 'cannot open C:\\files\\a.txt'],
  ["user 'O'Brien' is locked", 'user "Ada Lovelace" is locked'],
  ['lines 1, 2, 3 are empty', 'lines 4 are empty'],
  ['closed on Mon, 04 Jan 2027', 'closed on Sat, 06 Feb 2027'],
  ['reset by 10.0.0.1:40123', 'reset by 10.0.0.1:51234'],
  ['order 417 is late', 'order 4040 is late'],
  ['order #404 is late', 'order #500 is late'],
  ['took 500ms, 404.5 on average', 'took 20ms, 7 on average'],
  ['customer “Ada Lovelace” has no card', 'customer „Bo“ has no card'],
  ['customer « Ada » has no card', 'customer ‘O’Brien’ has no card'],
  ['customer »Ada« has no card', 'customer ‚Bo‘ has no card'],
  ['no card for cus_wijazxdNsCVyDg', 'no card for cus_tiwQGfuEQuiwcr'],
  ['包裹17已退回', '包裹9已退回'],
  ['no stock\n    at reserve', 'no stock\n    at check'],
  ["step 'pack 1' failed after 3 attempts: no box", "step 'pack 2' failed after 5 attempts: no box"],
])('gives %j and %j the same cause', (one, other) => {
  expect(digestOf(one)).toMatch(/^[0-9a-f]{12}$/);
  expect(digestOf(one)).toBe(digestOf(other));
});

it.each([
  ['parcel 1 not found', 'parcel label not found'],
  ['bad api_key: expired', 'bad api_key: revoked'],
  ['parcel 1: HTTP 500', 'parcel 1: HTTP 402'],
  ['the carrier answered 429', 'the carrier answered 503'],
  ['sync 1 failed, statusCode: 503', 'sync 1 failed, statusCode: 404'],
  ['POST https://a.example/1 -> 503', 'POST https://a.example/1 -> 401'],
  ['rejected: {"statusCode":503}', 'rejected: {"statusCode":404}'],
  ['[502] no row 1', '[422] no row 1'],
  ['order 404 is late', 'order 500 is late'],
  ['column “price” does not exist', 'column “tax” does not exist'],
  ['can’t pay, won’t retry', 'can’t ship, won’t retry'],
  ['job on_paymentDeclined failed', 'job on_paymentRefunded failed'],
  ['rejected: 550 5.7.1 denied', 'rejected: 450 4.7.1 denied'],
  ['convert exited with code 1', 'convert exited with code 137'],
  ['cannot reach 10.0.0.1:5432', 'cannot reach 10.0.0.1:6379'],
  ['column "price" does not exist', 'column "tax" does not exist'],
  ['UNIQUE constraint failed: cart.id', 'UNIQUE constraint failed: cart.owner'],
  ['cart.total is not a function', 'cart.clear is not a function'],
  ['{"error":"no_stock"}', '{"error":"no_funds"}'],
  ['包裹17已退回', '包裹17已丢失'],
  ["step 'pack' failed after 3 attempts: timeout", "step 'ship' failed after 3 attempts: timeout"],
  ['Traceback (most recent call last):\n  File "a.py"\nKeyError\n', 'Traceback (most recent call last):\n  File "a.py"\nOSError\n'],
  ['Command failed: cat /a\ncat: /a: Is a directory\n', 'Command failed: cat /a\ncat: /a: Permission denied\n'],
  ['Conflict\nResponse: {"code":"paid"}', 'Conflict\nResponse: {"code":"void"}'],
  [`${'select a, '.repeat(150)} - deadlock`, `${'select a, '.repeat(150)} - timeout`],
])('gives %j and %j different causes', (one, other) => {
  expect(digestOf(one)).not.toBe(digestOf(other));
});

it('does not depend on where a long message has lost its middle', () => {
  const digests = ['7', '7654321'].map((id) => digestOf(shorten(`order ${id} has ${'a long story, '.repeat(300)} and ${id} ends`, 2000)));
  expect(digests[0]).toBe(digests[1]);
});

it('finds the reason above the note about a replay', () => {
  const message = 'Invalid call:\n\nNo row';
  expect(digestOf(`${message}\n${replayedMessage("failure of step 'pay'")}\nRetry from that step.`)).toBe(digestOf(message));
});

it('depends on the queue and the type', () => {
  expect(new Set([{}, { queue: 'other' }, { type: 'other' }].map((change) => digestOf('down', change))).size).toBe(3);
});

it.each<[string, Partial<Job>, boolean]>([
  ['awaits a retry', { state: 'delayed', starts: 1, startedAt: 1 }, true],
  ['is running its retry', { state: 'active', starts: 2, attempts: 1 }, true],
  ['sleeps after a later attempt', { state: 'delayed', starts: 2, startedAt: 3 }, false],
  ['has been retried by an operator', { state: 'ready', starts: 0 }, false],
  ['is done', { state: 'done' }, false],
  ['is cancelled', { state: 'cancelled' }, false],
])('if a job with an error %s (%j), it has a cause: %s', (_, change, hasCause) => {
  expect(digestOf('down', change)).toBe(hasCause ? digestOf('down') : undefined);
});

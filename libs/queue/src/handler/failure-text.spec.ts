import { errorFields, failureText, stackFrames, shortLocation } from './failure-text.js';

function thrownWith(stack: string, message = 'no'): Error {
  return Object.assign(new Error(message), { stack });
}

it('the locations of a failure are those in the handler, not in Node or in this package', () => {
  const stack = `TypeError: no
    at send (file:///app/dist/mail.js:3:9)
    at SendMail.handle (/app/dist/send-mail.handler.js:12:5)
    at InlineRunner.run (file:///app/node_modules/orchd/dist/queue/worker-pool/inline.runner.js:9:1)
    at process.processTicksAndRejections (node:internal/process/task_queues:105:5)`;
  expect(stackFrames(thrownWith(stack))).toEqual([
    'at send (file:///app/dist/mail.js:3:9)',
    'at SendMail.handle (/app/dist/send-mail.handler.js:12:5)',
  ]);
});

it('a long message keeps its start and its cause', () => {
  const error = new Error(`start ${'x'.repeat(5000)} end`, { cause: new Error('disk full') });
  expect(failureText(error, 50)).toBe(`start ${'x'.repeat(19)} [...] xxx end: disk full`);
  expect(errorFields(error).message).toMatch(/^start x+ \[\.{3}] x+ end$/);
});

it('a message that looks like a stack frame is not treated as one', () => {
  const message = 'nobody\n    at home (x.js:1:1)';
  expect(stackFrames(thrownWith(`Error: ${message}\n    at ring (door.js:2:2)`, message))).toEqual(['at ring (door.js:2:2)']);
});

it.each([
  [
    ['at JSON.parse (<anonymous>)', 'at send (/app/node_modules/smtp/index.js:1:2)', 'at async handle (file:///app/mail.mjs?2:12:5)'],
    'mail.mjs:12',
  ],
  [['at C:\\app\\node_modules\\smtp\\index.js:1:2'], 'index.js:1'],
  [[], undefined],
])('shortens %j to one file and line', (places, short) => {
  expect(shortLocation(places)).toBe(short);
});

it.each(['x', '\n', '\\'])("a schema's error keeps its reason if it quotes a value that repeats %j for many megabytes", (character) => {
  const value = character.repeat(10_000_000);
  const issue = { path: ['file'], input: { value }, message: `must be a string (was ${JSON.stringify([value])})` };
  const error = Object.assign(new Error('invalid'), { name: 'SchemaError', issues: [issue] });
  expect(failureText(error, 100)).toBe('SchemaError: file: must be a string (was [[value]])');
});

it.each(['x', 'ж'])('a Nest exception keeps its response if a token in it repeats %j for many megabytes', (character) => {
  const error = Object.assign(new Error('Conflict'), {
    getStatus: () => 409,
    getResponse: () => ({ token: character.repeat(10_000_000), code: 7 }),
  });
  expect(failureText(error, 100)).toBe('Conflict\nResponse: {"token":"[value]","code":7}');
});

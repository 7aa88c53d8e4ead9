import { expect, it } from '@jest/globals';
import { explore } from './explore.js';
import type { Block, Program, Statement } from './program.js';
import { exploreRaces } from './race-run.js';
import { violations } from './rules.js';
import { Run } from './run.js';

it('keeps the rules of workflows for generated programs', async () => {
  expect(await explore({ programs: 10, runs: 4, disturbances: 1 })).toEqual([]);
}, 300_000);

it('finishes or undoes every generated program with cancelOnFailure', async () => {
  expect(await explore({ undo: 'cancelOnFailure', programs: 5, runs: 2, disturbances: 1 })).toEqual([]);
}, 300_000);

it('gives generated races the winners of the model', async () => {
  expect(await exploreRaces(20)).toEqual([]);
}, 300_000);

const ship: Statement = { id: 'ship', kind: 'step', mode: 'ok' };
const insure: Statement = { id: 'insure', kind: 'step', mode: 'broken' };
const read: Statement = { id: 'address', kind: 'read', mode: 'first' };

it('gives the clean-up its own attempts if an operator cancels the job in its last attempt', async () => {
  const program: Program = { body: [ship, { ...read, mode: 'always' }], hasAttempts: true, undo: 'cancelOnFailure' };
  const undisturbed = await new Run(program, [], {}).play();
  for (let point = 1; point < undisturbed.points; point += 4) {
    expect([...violations(await new Run(program, [{ kind: 'cancel', point }], {}).play(), undisturbed)]).toEqual([]);
  }
});

it.each<[string, Block, string]>([
  ['a failing read', [read, ship], 'it is done and undone'],
  ['a limiter', [{ id: 'parcels', kind: 'limited', blocks: [[insure], [ship]] }], 'after the undo'],
  ['an open child', [{ id: 'parcels', kind: 'children', mode: 'slow', read: 'states' }, insure], 'a child is still open'],
])('undoes a job with %s safely with cancelOnFailure, but not in a catch block', async (_title, body, problem) => {
  async function problemsWith(undo: Program['undo']): Promise<string[]> {
    const run = await new Run({ body, hasAttempts: true, undo }, [], {}).play();
    return [...violations(run, run).values()];
  }
  expect(await problemsWith('catch')).toEqual([expect.stringContaining(problem)]);
  expect(await problemsWith('cancelOnFailure')).toEqual([]);
});

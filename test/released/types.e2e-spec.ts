// A program of the last release must still compile, even if it has an exhaustive switch.
import { expect, it } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describeWith } from '../harness/index.js';
import { HISTORY, LAST_RELEASE, readReleasedFile } from '../harness/releases.js';
import { typeErrors } from '../harness/type-check.js';

const REPORT = 'docs/api/report.api.md';
/** No entry point exports these unions. The report has them only because internal declarations refer to them. */
const INTERNAL = ['EventOfJob', 'JobEvent'];
/** These types of arguments accept more values, as the upgrade page says. */
const WIDENED = ['Instant'];

/** Returns the members of each type that is a union of strings and of other named types. */
function unionsIn(report: string): Record<string, string[]> {
  const unions = report.matchAll(/^type (\w+) = ((?:'[^']*'|\w+)(?: \| (?:'[^']*'|\w+))+);$/gm);
  return Object.fromEntries(Array.from(unions, ([, name, members]) => [name!, members!.split(' | ').sort()]));
}

describeWith([HISTORY], 'the public unions', () => {
  it(`have the same members as in ${LAST_RELEASE}`, () => {
    const released = unionsIn(readReleasedFile(REPORT));
    for (const name of [...INTERNAL, ...WIDENED]) delete released[name];
    expect(Object.keys(released)).toEqual(expect.arrayContaining(['HttpErrorCode', 'SkipReason']));
    expect(unionsIn(readFileSync(join(import.meta.dirname, '../..', REPORT), 'utf8'))).toMatchObject(released);
  });
});

it("a storage's redrive can be passed to map", () => {
  const program = `
    declare const storage: import('orchd').StorageAdapter;
    export const retried = ['a', 'b'].map(storage.redrive.bind(storage));`;
  expect(typeErrors(program)).toEqual([]);
});

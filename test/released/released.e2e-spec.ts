import { expect, it, jest } from '@jest/globals';
import { byTier, describeWith } from '../harness/index.js';
import { HISTORY, LAST_RELEASE } from '../harness/releases.js';
import { Comparison } from './comparison.js';
import { KNOWN_DIFFERENCES } from './known-differences.js';
import { generateScenario } from './scenario.js';
import { loadVersions } from './version.js';

jest.setTimeout(1_800_000);

const PROGRAMS = Number(process.env.ORCHD_WORKFLOW_PROGRAMS ?? byTier({ short: 60, full: 400 }));

describeWith([HISTORY], `this version, compared with ${LAST_RELEASE},`, () => {
  it('behaves the same for generated workflows and operator actions', async () => {
    const comparison = new Comparison(...(await loadVersions()), (difference, scenario, all) =>
      KNOWN_DIFFERENCES.some(({ covers }) => covers(difference, scenario, all)),
    );
    expect((await comparison.explore(PROGRAMS, generateScenario)).join('\n\n')).toBe('');
  });

  it('keeps every alert', async () => {
    const [before, after] = (await loadVersions()).map(({ alerts }) => alerts.map(({ alert }) => alert));
    expect(after).toEqual(expect.arrayContaining(before!));
  });

  for (const { reason, example, covers } of KNOWN_DIFFERENCES) {
    it(`has this known difference: ${reason}`, async () => {
      const versions = await loadVersions();
      expect(await new Comparison(...versions).differences(example)).not.toEqual([]);
      expect(await new Comparison(...versions, covers).differences(example)).toEqual([]);
    });
  }
});

import { expect, it, jest } from '@jest/globals';
import { byTier, describeWith } from '../harness/index.js';
import { historyUpTo, LAST_RELEASE, RELEASES, releasesFrom, type Release } from '../harness/releases.js';
import { Comparison } from './comparison.js';
import { KNOWN_DIFFERENCES } from './known-differences.js';
import { generateScenario } from './scenario.js';
import { loadVersion } from './version.js';

jest.setTimeout(1_800_000);

const PROGRAMS = Number(process.env.ORCHD_WORKFLOW_PROGRAMS ?? byTier({ short: 120, full: 400 }));
const CHOSEN = (process.env.ORCHD_COMPARE?.split(',') ?? []) as Release[];
if (CHOSEN.some((release) => !RELEASES.includes(release))) throw new Error('ORCHD_COMPARE must list releases, as in 0.6.0,0.7.0');
const [BEFORE = LAST_RELEASE, AFTER] = CHOSEN;

describeWith([historyUpTo(BEFORE)], `${AFTER ?? 'this version'}, compared with ${BEFORE},`, () => {
  it('behaves the same for generated workflows and operator actions', async () => {
    const known = KNOWN_DIFFERENCES.filter(({ until }) => until === BEFORE && AFTER === undefined);
    const comparison = new Comparison(await loadVersion(BEFORE), await loadVersion(AFTER), (difference, scenario) =>
      known.some(({ covers }) => covers(difference, scenario)),
    );
    const reports = await comparison.explore(PROGRAMS, (random) => generateScenario(random, BEFORE));
    expect(reports.join('\n\n')).toBe('');
  });

  it('keeps every alert', async () => {
    const namesIn = async (release?: Release) => (await loadVersion(release)).alerts.map(({ alert }) => alert);
    expect(await namesIn(AFTER)).toEqual(expect.arrayContaining(await namesIn(BEFORE)));
  });
});

for (const { until, reason, example, covers } of KNOWN_DIFFERENCES) {
  describeWith([historyUpTo(until)], `the comparison finds a known difference from ${until}:`, () => {
    it(reason, async () => {
      const versions = [await loadVersion(until), await loadVersion(releasesFrom(until)[1])] as const;
      expect(await new Comparison(...versions).differences(example)).not.toEqual([]);
      expect(await new Comparison(...versions, covers).differences(example)).toEqual([]);
    });
  });
}

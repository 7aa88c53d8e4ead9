import { strictJson } from '../../libs/queue/src/handler/context-errors.js';
import { describeValue } from '../../libs/queue/src/job/typed-values.fixture.js';
import { savedValue } from '../../libs/queue/src/workflow/saved/step-format.js';
import { commitSeed, SeededRandom } from '../harness/seeded-random.js';
import { generateValue } from '../harness/typed-values.js';

const SEED = commitSeed();
const textOf = (value: unknown): string => strictJson(value, 'value', undefined, 'step');

it(`returns generated values as they were saved (seed ${SEED})`, () => {
  const random = new SeededRandom(SEED);
  for (let round = 0; round < 2000; round++) {
    const value = generateValue(random);
    expect(describeValue(savedValue(textOf(value)))).toBe(describeValue(value));
  }
});

it(`reads any white space after generated JSON, or throws an error (seed ${SEED})`, () => {
  const random = new SeededRandom(SEED);
  let unchanged = 0;
  for (let round = 0; round < 2000; round++) {
    const json = textOf(generateValue(random)).trimEnd();
    const tail = Array.from({ length: random.between(0, 30) }, () => random.pick(['\n', ' ', ' ', '\t', '\r'])).join('');
    let value: unknown;
    try {
      value = savedValue(json + tail);
    } catch (error) {
      expect((error as Error).name).toMatch(/^(Type|Range|Syntax)Error$/);
    }
    if (/\n[ \t]/.test(tail)) continue;
    expect(value).toEqual(JSON.parse(json));
    unchanged++;
  }
  expect(unchanged).toBeGreaterThan(100);
});

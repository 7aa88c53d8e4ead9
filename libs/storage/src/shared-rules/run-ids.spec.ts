import { declaredRunOf, scheduledAt, scheduleNameOf } from './run-ids.js';

const TIME = '2030-01-31T02:00:00.000Z';

describe('the id of a run', () => {
  it.each([
    [`report:eu:a:b:${TIME}`, 'report:eu:a:b', true, true],
    [`schedule:tenant:7:${TIME}`, 'tenant:7', true, false],
    ['report:eu:nightly.2030-01-31T02:00:00-a_-Z', 'report:eu:nightly', false, false],
    ['schedule:acme.2030-01-31T02:00:00-000Z', 'acme', false, false],
    [`report:eu:${TIME}`, 'report:eu', false, false],
    [`report:europe:x:${TIME}`, 'report:europe:x', false, false],
    ['report:eu:x:2030-02-31T02:00:00.000Z', 'report:eu:x', false, false],
    [`report:eu:x:${TIME}:copy`, null, false, false],
    [`schedule:${TIME}`, null, false, false],
  ])('is read from %s', (id, name, isRegular, isDeclared) => {
    const job = { id, type: 'report:eu' };
    expect(scheduleNameOf(id)).toBe(name);
    expect(scheduledAt(job)).toBe(isRegular ? Date.parse(TIME) : null);
    expect(declaredRunOf(job)?.schedule).toBe(isDeclared ? name : undefined);
  });
});

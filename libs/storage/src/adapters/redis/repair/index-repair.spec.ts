import { setImmediate as nextTurn } from 'node:timers/promises';
import { systemClock } from '../../../contract/index.js';
import { IndexRepair, type RepairParts } from './index-repair.js';

describe('IndexRepair', () => {
  // The clock's timers do not keep the process alive, so it would exit in the middle of `close`.
  it.each([
    ['its last command fails', () => Promise.reject(new Error('Command timed out'))],
    ['another process has just started a repair', () => Promise.resolve(0)],
  ])('stops without waiting for a timer if %s', async (_, run) => {
    const repair = new IndexRepair({ client: { run }, clock: systemClock } as unknown as RepairParts);
    repair.request();
    expect(await Promise.race([repair.stop().then(() => 'stopped'), nextTurn('waiting')])).toBe('stopped');
  });
});

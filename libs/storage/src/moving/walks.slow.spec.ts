import { jest } from '@jest/globals';
import { setTimeout as sleep } from 'node:timers/promises';
import { migrate } from '../migration.js';
import { seeds } from '../testing/chapters/walk.js';
import { CLEAN_UP_STEPS, CLEAN_UP_WEIGHTS } from '../testing/walk/clean-up-steps.js';
import { forgetSettles } from '../testing/walk/settle-steps.js';
import { Walk } from '../testing/walk/walk.js';
import { seedsOfTier } from '../testing/walks.fixture.js';
import { Workbench } from '../testing/workbench.js';
import { describePlaces } from './places.fixture.js';

jest.setTimeout(300_000);

/** From Redis, this route has each of the nine pairs of source and target once. */
const ROUTE = ['postgres', 'wal', 'redis', 'redis', 'wal', 'wal', 'postgres', 'postgres', 'redis'] as const;
const STEPS_BETWEEN_MOVES = 60;

describePlaces('A random walk whose jobs keep moving', (places) => {
  it.each(seedsOfTier(seeds(1, 2)))('matches the reference model (seed %d)', async (seed) => {
    // A walk that starts on a server does not expect to control the clock.
    let from = places.empty('redis');
    let moves = 0;
    const bench: Workbench = new Workbench({
      adapter: await places.open(from),
      timeScale: 2,
      advance: sleep,
      async reopen() {
        await bench.adapter.close();
        const to = places.empty(ROUTE[moves++]!);
        expect(await migrate({ from, to })).toMatchObject({ imported: walk.model.jobs.length, present: 0, taken: [] });
        from = to;
        return places.open(to);
      },
      dispose: () => Promise.resolve(),
    });
    const walk = new Walk(bench, seed, true, true, true);
    let steps = 0;
    const next = async (): Promise<string> => {
      const kind = walk.random.weighted({ ...CLEAN_UP_WEIGHTS, crash: 0, reopen: 0 });
      if (++steps % STEPS_BETWEEN_MOVES > 0) return `${kind} ${await CLEAN_UP_STEPS[kind](walk)}`;
      // A move can stop a wait for other jobs early, in an order that the model does not predict (R22).
      for (const { id } of walk.model.jobs.filter(({ forOthers, waitsFor }) => forOthers && waitsFor === 'children')) {
        walk.model.promote(id);
        walk.model.observe(await bench.adapter.promote(id));
      }
      await CLEAN_UP_STEPS.reopen(walk);
      walk.model.move(bench.adapter.capabilities);
      await bench.checkInvariants();
      // No worker outlives a move, so none repeats a call that it made before.
      walk.leases.length = 0;
      forgetSettles(walk);
      return `moved to ${from.storage}`;
    };
    await walk.run((ROUTE.length + 1) * STEPS_BETWEEN_MOVES - 1, { next }, { next: 1 });
    expect(moves).toBe(ROUTE.length);
  });
});

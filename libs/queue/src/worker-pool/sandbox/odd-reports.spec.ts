import type { Handler } from '../../handler/handler.js';
import { SandboxFixture } from './sandbox.fixture.js';

const HANDLER = `export function handle(job, ctx) {
  const circular = {};
  circular.self = circular;
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  for (const value of ['x'.repeat(5000), { total: 1n }, circular, proxy, Symbol(), () => 1, NaN, 'y'.repeat(5000)]) {
    ctx.send(value);
    ctx.progress(value, value);
    ctx.log(value);
  }
}`;

it.each(['inline', 'thread', 'process'] as const)(
  'odd reports do not fail a job, and each loss is a single warning (%s)',
  async (runIn) => {
    const warnings: string[] = [];
    const log = { debug: () => undefined, warn: (message: string) => warnings.push(message), error: () => undefined };
    const fixture = await SandboxFixture.create({ log }, runIn);
    try {
      if (runIn !== 'inline') fixture.handler('job', HANDLER);
      else fixture.registry.register('job', { ...((await import(fixture.module(HANDLER).href)) as Handler) });
      const first = await fixture.enqueue('job');
      await fixture.done(first);
      const second = await fixture.done(await fixture.enqueue('job'));
      expect([second.attempts, second.progress?.note, second.log.length]).toEqual([0, 'y'.repeat(500), 8]);
      expect(warnings).toEqual([
        expect.stringMatching(`^job ${first} .*ctx.send dropped a message: .*must not exceed 4096 bytes`),
        expect.stringMatching(`^job ${first} .*truncated to 500 characters`),
        expect.stringMatching(`^job ${first} .*ctx.progress ignored a value`),
      ]);
    } finally {
      await fixture.close();
    }
  },
);

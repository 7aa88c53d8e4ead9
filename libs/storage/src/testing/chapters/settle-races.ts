import { hasCode, type JobState, type Lease, type StorageAdapter } from '../../contract/index.js';
import assert from '../assert.js';
import type { KitCase, KitChapter } from '../kit-case.js';

const ROUNDS = 20;

function succeeds(call: Promise<unknown>): Promise<boolean> {
  return call.then(
    () => true,
    (error: unknown) => {
      if (hasCode(error, 'lease_lost') || hasCode(error, 'already_finished')) return false;
      throw error;
    },
  );
}

/** Either call may win. An adapter that reads the job without a lock lets both succeed. */
function race(verb: string, state: JobState, rival: (adapter: StorageAdapter, lease: Lease) => Promise<unknown>): KitCase {
  return {
    title: `accepts either a ${verb} or a concurrent ack, but never both`,
    async run(bench) {
      const other = bench.capabilities.shared ? await bench.second() : bench.adapter;
      await bench.addAll(ROUNDS);
      const leases = await bench.claim({ limit: ROUNDS });
      assert.ok(leases.length > 0, 'the claim delivers jobs');
      for (const [round, lease] of leases.entries()) {
        const earlyRival = round % 2 === 0 ? rival(other, lease) : undefined;
        const [ackWon, rivalWon] = await Promise.all([bench.adapter.ack(lease), earlyRival ?? rival(other, lease)].map(succeeds));
        assert.ok(ackWon !== rivalWon, `either the ack or the ${verb} succeeds, but ${ackWon ? 'both' : 'neither'} did`);
        await bench.assertStates({ [lease.id]: ackWon ? 'done' : state }, 'only the successful call decides the state');
      }
    },
  };
}

export const settleRaces: KitChapter = {
  title: 'races of settles (R3, R4)',
  cases: [
    race('requeue', 'ready', (adapter, lease) => adapter.requeue(lease, 'hung')),
    race('release', 'ready', (adapter, lease) => adapter.release(lease)),
    race('nack', 'dead', (adapter, lease) => adapter.nack(lease, { code: 'failed', message: 'it failed' }, { dead: true })),
    race('cancel', 'cancelled', (adapter, { id }) => adapter.cancel(id)),
  ],
};

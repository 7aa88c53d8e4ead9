import { hasCode, type JobRecord, type Lease } from '../../contract/index.js';
import { dedupe } from '../chapters/dedupe.js';
import { lease } from '../chapters/lease.js';
import { repeat } from '../chapters/repeat.js';
import { countsEpochs, leaseLost, settles, type Calls, type Fault, type Mutation } from './fault.fixture.js';

/** Applies the verb to the current delivery of the job, whatever the epoch of the lease. */
function ignoresEpoch(verb: 'ack' | 'nack' | 'release' | 'requeue' | 'extend'): Mutation {
  const fault: Fault = (sound) => {
    const current = async ({ id, epoch }: Lease): Promise<Lease> => ({ id, epoch: (await sound.get(id))?.epoch ?? epoch });
    const calls: Partial<Calls> = {
      ack: async (held, result) => sound.ack(await current(held), result),
      nack: async (held, error, disposition) => sound.nack(await current(held), error, disposition),
      release: async (held, options) => sound.release(await current(held), options),
      requeue: async (held, reason) => sound.requeue(await current(held), reason),
      extend: async (requests, leaseMs) =>
        sound.extend(await Promise.all(requests.map(async (request) => ({ ...request, lease: await current(request.lease) }))), leaseMs),
    };
    return { [verb]: calls[verb] };
  };
  return {
    name: `${verb} ignores the epoch`,
    noticedBy: lease,
    rule: 'rejects every call of a worker whose lease was requeued and claimed again',
    fault,
  };
}

/** Accepts a repeated call although the job has changed since the first one. */
function repeatsAfter(happened: (job: JobRecord) => boolean): Fault {
  return (sound, clock, boot) => {
    const taken = new Set<string>();
    return settles(async ({ text, call, job }) => {
      try {
        await call();
        taken.add(text);
      } catch (error) {
        const now = await job();
        if (!hasCode(error, 'lease_lost') || !taken.has(text) || now === null || !happened(now)) throw error;
      }
    })(sound, clock, boot);
  };
}

/** Rejects a repeated settle if the job matches the condition. */
export function forgetsSettles(where: (job: JobRecord | null) => boolean = () => true): Fault {
  return settles(async ({ lease: { epoch }, call, job }) => {
    const now = await job();
    if ((now?.state !== 'active' || now.epoch !== epoch) && where(now)) throw leaseLost();
    return call();
  });
}

export const leaseMutations: readonly Mutation[] = [
  ...(['ack', 'nack', 'release', 'requeue', 'extend'] as const).map(ignoresEpoch),
  {
    name: 'a requeue does not raise the epoch',
    noticedBy: lease,
    rule: 'increases the epoch with every claim and every requeue',
    fault: countsEpochs(({ epoch, requeues }) => epoch - requeues),
  },
  {
    name: 'only the first claim raises the epoch',
    noticedBy: lease,
    rule: 'increases the epoch with every claim and every requeue',
    fault: countsEpochs(({ epoch, starts }) => epoch - Math.max(0, starts - 1)),
  },
  {
    name: 'a redrive sets the epoch to 0',
    noticedBy: lease,
    rule: 'increases the epoch with every claim and every requeue',
    fault(sound, clock, boot) {
      const before = new Map<string, number>();
      return {
        ...countsEpochs(({ id, epoch }) => epoch - (before.get(id) ?? 0))(sound, clock, boot),
        async redrive(id) {
          const job = await sound.redrive(id);
          before.set(id, job.epoch);
          return { ...job, epoch: 0 };
        },
      };
    },
  },
  {
    name: 'the first epoch of a job is 1, even if its ID was used before',
    noticedBy: dedupe,
    rule: 'does not let a job inherit the leases of a deleted job with the same id',
    fault: countsEpochs(({ starts, requeues }) => starts + requeues),
  },
  {
    name: 'a repeated settle is not recognized',
    noticedBy: repeat,
    rule: 'accepts an ack again, and rejects any other call with that lease',
    failsWith: 'lease_lost',
    fault: forgetsSettles(),
  },
  {
    name: 'the last settle outlives the next claim',
    noticedBy: repeat,
    rule: 'forgets the last settle with the next claim',
    fault: repeatsAfter(({ state }) => state === 'active'),
  },
  {
    name: 'the last settle is lost when the job is promoted',
    noticedBy: repeat,
    rule: 'still remembers the last settle after the job has become due',
    failsWith: 'lease_lost',
    fault: forgetsSettles((job) => job?.state === 'ready' && job.runAt > (job.error?.at ?? Infinity)),
  },
  {
    name: 'the last settle outlives a cancel',
    noticedBy: repeat,
    rule: 'forgets the last settle with a cancel and with a redrive',
    fault: repeatsAfter(({ state }) => state === 'cancelled'),
  },
  {
    name: 'the last settle outlives a redrive',
    noticedBy: repeat,
    rule: 'forgets the last settle with a cancel and with a redrive',
    fault: repeatsAfter(({ state, starts, epoch }) => state === 'ready' && starts === 0 && epoch > 0),
  },
  {
    name: 'any settle with the epoch of the last one counts as a repeat',
    noticedBy: repeat,
    rule: 'accepts an ack again, and rejects any other call with that lease',
    fault(sound, clock, boot) {
      const ended = new Map<string, number>();
      return settles(async ({ lease: { id, epoch }, call }) => {
        try {
          await call();
          ended.set(id, epoch);
        } catch (error) {
          if (!hasCode(error, 'lease_lost') || ended.get(id) !== epoch) throw error;
        }
      })(sound, clock, boot);
    },
  },
];

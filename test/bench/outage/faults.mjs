// Each fault has `prepare`, which gets the jobs running on a site, and `measure`, which causes the fault and resolves with the figures.
import { setTimeout as sleep } from 'node:timers/promises';

/** One of these processes is idle, so a job that is requeued can start at once. */
export const PROCESSES = 5;
const START_WITHIN_MS = 60_000;
/** The longest interval at which a contender renews or checks its leases. */
const LONGEST_CYCLE_MS = 30_000;

/** Resolves with the processes that run the jobs. One more process is started afterwards, and therefore stays idle. */
async function startJobs(site, jobs, busyProcesses) {
  const concurrency = Math.ceil(jobs / busyProcesses);
  await site.withClient((client) => Promise.all(Array.from({ length: jobs }, (_, id) => client.enqueue(id))));
  const busy = await Promise.all(Array.from({ length: busyProcesses }, () => site.startWorker(concurrency)));
  if (!(await site.ledger.waitForStarts(jobs, START_WITHIN_MS))) throw new Error(`${jobs} jobs did not start within ${START_WITHIN_MS} ms`);
  await site.startWorker(concurrency);
  return { busy, concurrency };
}

/** Stops the server for `outageS`. The jobs finish `finishS` after the stop, and are counted `waitS` after the restart. */
export function outage({ jobs, outageS, finishS, waitS }) {
  return {
    prepare: (site) => startJobs(site, jobs, PROCESSES - 1),
    async measure(site, { concurrency }) {
      const { ledger, workers } = site;
      if (ledger.read('start').length > jobs || workers.size < PROCESSES) throw new Error('a job or a worker failed before the outage');
      await site.stopServer();
      const finishing = sleep(finishS * 1000).then(() => ledger.letJobsFinish());
      await sleep(outageS * 1000);
      await site.startServer();
      // A supervisor would replace the processes that have exited, and their replacements may recover the jobs.
      const replaced = PROCESSES - workers.size;
      await Promise.all([finishing, sleep(waitS * 1000), ...Array.from({ length: replaced }, () => site.startWorker(concurrency))]);

      const started = ledger.read('start').map(({ id }) => id);
      return {
        ranAgain: new Set(started.filter((id, i) => started.indexOf(id) < i)).size,
        startsAfterFinish: ledger.countStartsAfterFinish(),
        unfinished: jobs - new Set(ledger.read('finish').map(({ id }) => id)).size,
        exited: replaced + PROCESSES - workers.size,
        open: await site.withClient((client) => client.countOpen()),
      };
    },
  };
}

/** Kills the process of a running job, and measures the seconds until the job starts again. They are null after `waitS`. */
export function kill({ waitS }) {
  return {
    prepare: (site) => startJobs(site, 1, 1),
    async measure({ ledger }, { busy: [worker] }) {
      // The result depends on where in a library's cycle the kill occurs.
      await sleep(Math.random() * LONGEST_CYCLE_MS);
      if (ledger.read('start').length > 1) throw new Error('the job ran again before the kill');
      const killedAt = Date.now();
      await worker.stop();
      const hasStarted = await ledger.waitForStarts(2, waitS * 1000);
      return { seconds: hasStarted ? (ledger.read('start')[1].at - killedAt) / 1000 : null };
    },
  };
}

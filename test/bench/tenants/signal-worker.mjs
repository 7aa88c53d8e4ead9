// node signal-worker.mjs LIBRARY SETTINGS COUNT: starts jobs that wait for a signal, and sends their ids to the parent process. Each job
// then reports when it continues.
import { setTimeout } from 'node:timers/promises';

const report = () => process.send(String(process.hrtime.bigint()));

/** Each resolves with a function that starts one job and resolves with its id. */
const LIBRARIES = {
  async orchd(settings) {
    const { createQueue } = await import('orchd');
    const job = (_, ctx) => ctx.waitForSignal('go').then(report);
    const queue = await createQueue({ ...settings, ...(settings.dataDir && { shareDataDir: true }), workers: 4, handlers: { job } });
    return async () => (await queue.enqueue({ type: 'job' })).id;
  },
  async DBOS({ postgresUrl }) {
    const { DBOS } = await import('@dbos-inc/dbos-sdk');
    const job = DBOS.registerWorkflow(() => DBOS.recv('go', 3600).then(report), { name: 'job' });
    DBOS.setConfig({ name: 'bench', systemDatabaseUrl: postgresUrl, logLevel: 'error', enableOTLP: false });
    await DBOS.launch();
    return async () => (await DBOS.startWorkflow(job)()).workflowID;
  },
};

const [library, settings, count] = process.argv.slice(2);
const start = await LIBRARIES[library](JSON.parse(settings));
const ids = [];
while (ids.length < Number(count)) ids.push(await start());
await setTimeout(1000);
process.send(ids);

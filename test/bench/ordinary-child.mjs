// The process of one library in ordinary.bench.mjs. It answers each message of its parent with the result of a command.
import { LEAN_LIBRARIES } from './ordinary/lean-libraries.mjs';
import { LIBRARIES } from './ordinary/libraries.mjs';
import { LOADS } from './ordinary/loads.mjs';

let queue;
let running;

const COMMANDS = {
  async start({ load, library, settings, options }) {
    queue = await (LIBRARIES[library] ?? LEAN_LIBRARIES[library])(settings, options);
    running = await LOADS[load].start(queue, settings, { library, settings, options });
  },
  slice: (ms) => running.slice(ms),
  async stop() {
    await running.stop?.();
    await queue.close();
  },
};

process.on('message', async ({ command, argument }) => process.send({ result: await COMMANDS[command](argument) }));
process.on('disconnect', () => process.exit(0));

// A worker process of fleet.bench.mjs. It hosts one or more members, each with its own workers and connections.
import { pbkdf2Sync } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { keyOf, now, WORKERS } from './fleet/fleet.mjs';
import { countCommands } from './fleet/redis-commands.mjs';
import { LIBRARIES } from './ordinary/libraries.mjs';

let queue;
let commands;
let turn;
let release;

async function handle(member, key) {
  turn.starts.push({ member, key, at: now() });
  if (turn.gate) await turn.gate;
  if (turn.sleepMs) await sleep(turn.sleepMs);
  if (turn.hashes) pbkdf2Sync('password', 'salt', turn.hashes, 32, 'sha256');
  turn.finished++;
  turn.finishedAt = now();
}

const COMMANDS = {
  async load({ library, settings, options, countedPort }) {
    if (countedPort) commands = countCommands(countedPort);
    queue = await LIBRARIES[library](settings, options);
    // Workers have their own connections, and this process enqueues nothing.
    await queue.close();
  },
  async work(members) {
    // graphile-worker passes the payload first, and the job in its second argument.
    await Promise.all(members.map((member) => queue.work(WORKERS, (job, helpers) => handle(member, keyOf(job.id ? job : helpers.job)))));
  },
  prepare({ isHeld, ...work }) {
    turn = { ...work, gate: isHeld && new Promise((resolve) => (release = resolve)), starts: [], finished: 0, finishedAt: 0 };
  },
  release: () => release(),
  progress: () => ({ started: turn.starts.length, finished: turn.finished, finishedAt: turn.finishedAt }),
  starts: () => turn.starts,
  redisCommands: () => commands.read(),
};

process.on('message', async ({ command, argument }) => process.send({ result: await COMMANDS[command](argument) }));
process.on('disconnect', () => process.exit(0));

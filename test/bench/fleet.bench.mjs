// npm run bench -- fleet [--quick] [--repeats N] [--turns N] [--only PART,...] [--storage redis,postgres]: measures how several worker
// processes share a queue, and what they cost the server. Each repeat starts new processes, because some are faster for their whole life.
import { setTimeout as sleep } from 'node:timers/promises';
import { Fleet, now } from './fleet/fleet.mjs';
import { PARTS, withSpread } from './fleet/parts.mjs';
import { STORAGES } from './fleet/servers.mjs';
import { buildVersions } from './fleet/versions.mjs';
import { freshFolder, workFolder } from './lib/folders.mjs';
import { shown, withInterval } from './lib/format.mjs';
import { inTurn } from './lib/in-turn.mjs';
import { readOptions } from './lib/options.mjs';
import { Report } from './lib/report.mjs';
import { median } from './lib/statistics.mjs';

const { quick, repeats, parts, storages, sizes } = readOptions(Object.keys(PARTS), {
  storages: Object.keys(STORAGES),
  defaultRepeats: 3,
  sizes: { turns: { full: 7, quick: 1 } },
});
/** The warm-up lasts at least this long, so that each process has seen the heartbeats of the others. */
const WARM_UP_MS = quick ? 4000 : 8000;
/** After a turn, the workers get this long to store their results and become idle. */
const REST_MS = 250;

const work = workFolder();
const report = new Report('fleet', 'Several worker processes', work);
const { current, released } = buildVersions(freshFolder(work).folder);

/** Starts a fleet for each contender, and resolves with the results of their alternating turns by name. */
async function takeTurns(part, server, size, contenders, turns) {
  const fleets = new Map(contenders.map(({ name }) => [name, new Fleet()]));
  const variants = (turn) =>
    Object.fromEntries([...fleets].map(([name, fleet]) => [name, () => turn(fleet, quick).finally(() => sleep(REST_MS))]));
  try {
    for (const contender of contenders) await fleets.get(contender.name).start(contender, server, size, part);
    const warmAt = now() + (part.warmUpMs ?? WARM_UP_MS);
    while (now() < warmAt) await inTurn(1, variants(part.warmUp ?? part.turn));
    return await inTurn(turns, variants(part.turn));
  } finally {
    for (const fleet of fleets.values()) await fleet.stop();
    await server.empty();
  }
}

async function measureOnce(part, server, size, contenders) {
  if (!part.metersServer) return takeTurns(part, server, size, contenders, sizes.turns);
  // The server's counters would include the idle calls of another fleet.
  const results = {};
  for (const contender of contenders) Object.assign(results, await takeTurns(part, server, size, [contender], 1));
  return results;
}

/** Yields one run for each size of the fleet. Its `sets` are the results of the repeats. */
async function* measure(part, { title, rival, start }) {
  const rivals = [rival].filter((name) => part.rivals?.includes(name) ?? true);
  const contenders = [current, ...(part.hasBaseline && released ? [released] : []), ...rivals.map((name) => ({ name, library: name }))];
  const server = await start(freshFolder(work).folder);
  try {
    for (const size of part.sizes) {
      const sets = [];
      for (let i = 0; i < repeats; i++) {
        console.error(`${part.title}: ${title}, fleet of ${size}, ${i + 1} of ${repeats}`);
        // Reversing the order changes whose turn precedes each contender's.
        sets.push(await measureOnce(part, server, size, i % 2 === 0 ? contenders : contenders.toReversed()));
      }
      yield { title, rivals, size, sets };
    }
  } finally {
    await server.stop();
  }
}

/** Returns a table with a row for each run and each library that `namesOf(run)` lists. */
function tableOf({ title, about, columns, cells }, runs, namesOf) {
  const rows = runs.flatMap((run) =>
    namesOf(run).map((name) => [run.title, run.size, name, ...cells(run.sets.flatMap((set) => set[name]))]),
  );
  return { title, about, columns: ['Server', 'Members', 'Library', ...columns], rows };
}

/** A fleet whose costs are counted runs alone, so it has no turns to pair with those of the release. */
function costComparisonOf(section, runs) {
  return {
    ...tableOf(section, runs, () => [current.name, released.name]),
    title: `${section.title}, compared with ${released.name}`,
    hasBaseline: true,
    about: 'The two versions ran one after the other.',
  };
}

function timeComparisonOf(part, runs) {
  const names = [current.name, released.name];
  const rows = runs.map(({ title, size, sets }) => {
    const times = names.map((name) => withSpread(sets.flatMap((set) => set[name].map(({ ms }) => ms))));
    const ratios = sets.map((set) => set[current.name].map(({ ms }, i) => ms / set[released.name][i].ms));
    const medians = ratios.map(median);
    return [
      title,
      size,
      ...times,
      withSpread(ratios.flat(), 2),
      medians.map((ratio) => shown(ratio, 2)).join(' '),
      withInterval(medians, 2),
    ];
  });
  return {
    title: `${part.title}, compared with ${released.name}`,
    hasBaseline: true,
    about: 'Each turn gives one ratio of the times. A ratio above 1 means that the current code is slower.',
    columns: ['Server', 'Members', ...names.map((name) => `${name} (ms)`), 'Ratio', 'Median of each repeat', 'Their mean'],
    rows,
  };
}

for (const name of parts) {
  const part = PARTS[name];
  const runs = [];
  for (const storage of storages) {
    try {
      for await (const run of measure(part, STORAGES[storage])) runs.push(run);
    } catch (error) {
      report.addFailure(`${name}, ${storage}`, error);
    }
  }
  const comparisonOf = part.metersServer ? costComparisonOf : timeComparisonOf;
  for (const section of part.sections ?? [part]) {
    report.add({ ...tableOf(section, runs, ({ rivals }) => [current.name, ...rivals]), runs });
    if (part.hasBaseline && released) report.add(comparisonOf(section, runs));
  }
}
report.finish({ keep: !quick && parts.length === Object.keys(PARTS).length && storages.length === Object.keys(STORAGES).length });

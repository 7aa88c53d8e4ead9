// npm run bench -- ordinary [--quick] [--repeats TURNS] [--only LOAD,...] [--storage wal,redis,postgres]: compares orchd with the other queues
// under the loads that most applications have. BENCH_BASELINE adds another built checkout of orchd to the comparison.
import { workFolder } from './lib/folders.mjs';
import { readOptions } from './lib/options.mjs';
import { Report } from './lib/report.mjs';
import { contendersOf, STORAGES } from './ordinary/contenders.mjs';
import { installRivals } from './ordinary/install.mjs';
import { LOADS } from './ordinary/loads.mjs';
import { sectionsOf, summaryOf } from './ordinary/sections.mjs';
import { Arena } from './ordinary/arena.mjs';

const TURNS = 21;

const { quick, repeats, parts, storages } = readOptions(Object.keys(LOADS), { storages: Object.keys(STORAGES), defaultRepeats: TURNS });
const selected = storages.flatMap((storage) => parts.flatMap((load) => contendersOf(storage, load)));
await installRivals(selected.map(({ library }) => library));

const work = workFolder();
const report = new Report('ordinary', 'Ordinary loads', work);
const results = [];

for (const storage of storages) {
  const arena = new Arena(work);
  for (const load of parts) {
    const contenders = contendersOf(storage, load);
    if (contenders.length === 0) continue;
    try {
      const rates = await arena.measure(load, contenders, { turns: repeats, warmUpCalls: quick ? 1 : LOADS[load].warmUpCalls });
      results.push({ storage, load, rates });
      console.error(summaryOf(results.at(-1)));
    } catch (error) {
      report.addFailure(`${storage}, ${load}`, error);
      await arena.clear();
    }
  }
  await arena.clear();
}
for (const section of sectionsOf(results, repeats)) report.add(section);
report.finish({ keep: !quick && parts.length === Object.keys(LOADS).length && storages.length === Object.keys(STORAGES).length });

// node restart-child.mjs MEASUREMENT JSON: runs one measurement in its own process, and prints the result as one line of JSON.
import { own, takeOver } from './restart/large-payloads.mjs';
import * as restart from './restart/measure.mjs';
import { cost } from './restart/retention.mjs';
import { waitingCost } from './restart/waiting-jobs.mjs';

const MEASUREMENTS = {
  'restart-fill': restart.fill,
  'restart-open': restart.open,
  'restart-parse': restart.parse,
  'restart-own': own,
  'restart-take-over': takeOver,
  'restart-cost': cost,
  'restart-waiting': waitingCost,
};

const [measurement, args] = process.argv.slice(2);
console.log(JSON.stringify(await MEASUREMENTS[measurement](JSON.parse(args))));

// node ordinary-child.mjs MEASUREMENT JSON: runs one measurement in its own process, and prints the result as one line of JSON.
import * as measurements from './ordinary/measure.mjs';

const [measurement, args] = process.argv.slice(2);
console.log(JSON.stringify(await measurements[measurement](JSON.parse(args))));
process.exit(0); // The measurements leave their workers running.

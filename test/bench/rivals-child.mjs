// node rivals-child.mjs MEASUREMENT JSON: runs one measurement of one queue in its own process, and prints the result as one line of JSON.
import * as measurements from './rivals/measure.mjs';

const [measurement, args] = process.argv.slice(2);
console.log(JSON.stringify(await measurements[measurement](JSON.parse(args))));
process.exit(0); // BullMQ keeps some connections open for a while.

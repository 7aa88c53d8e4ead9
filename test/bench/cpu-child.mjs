// node cpu-child.mjs NAME JSON: runs one measurement of cpu.bench.mjs in its own process, and prints the result as its last line.
import * as measurements from './cpu/in-process.mjs';

const [name, options] = process.argv.slice(2);
console.log(JSON.stringify(await measurements[name](JSON.parse(options))));
process.exit(0);

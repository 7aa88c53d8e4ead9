import { parseArgs } from 'node:util';

/**
 * Reads the flags that every benchmark has. `parts` lists the valid values of `--only`. A benchmark that lists `storages` also has
 * `--storage`. With `--quick`, `repeats` is 1.
 */
export function readOptions(parts, { storages = [], defaultRepeats = 5 } = {}) {
  const hasStorages = storages.length > 0;
  const storageFlag = hasStorages ? `  --storage ${storages.join(',')}` : '';
  const usage = `flags: --quick (everything once, small)  --repeats N (default ${defaultRepeats})  --only part[,part...]${storageFlag}  --help`;
  try {
    const { values } = parseArgs({
      options: {
        quick: { type: 'boolean', default: false },
        repeats: { type: 'string' },
        only: { type: 'string' },
        ...(hasStorages && { storage: { type: 'string' } }),
        help: { type: 'boolean' },
      },
    });
    if (values.help) {
      console.log(`${usage}\nparts: ${parts.join(', ')}`);
      process.exit(0);
    }
    return {
      quick: values.quick,
      repeats: repeatsOf(values, defaultRepeats),
      parts: select('part', values.only, parts),
      storages: select('storage', values.storage, storages),
    };
  } catch (error) {
    console.error(`${error.message}\n${usage}`);
    process.exit(1);
  }
}

function select(kind, list, valid) {
  const wanted = list?.split(',') ?? valid;
  const unknown = wanted.filter((name) => !valid.includes(name));
  if (unknown.length > 0) throw new Error(`unknown ${kind} ${unknown.join(', ')}; choose from ${valid.join(', ')}`);
  return wanted;
}

function repeatsOf({ repeats, quick }, defaultRepeats) {
  if (repeats === undefined) return quick ? 1 : defaultRepeats;
  if (!/^[1-9]\d{0,2}$/.test(repeats)) throw new Error(`--repeats must be an integer 1..999, not ${repeats}`);
  return Number(repeats);
}

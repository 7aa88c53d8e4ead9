import { createHash } from 'node:crypto';

/**
 * How a script behaves when Redis has reached `maxmemory`. A `read` script always runs, and a `write` script is rejected as a whole. A
 * `drain` script writes but still runs, because it eventually frees memory.
 */
export type ScriptMode = 'read' | 'write' | 'drain';

const FLAGS: Record<ScriptMode, string> = { read: ' flags=no-writes', write: '', drain: ' flags=allow-oom' };

/** A Lua script. It is called by its SHA-1, and its source is sent only if the server does not have it. */
export interface Script {
  readonly name: string;
  readonly mode: ScriptMode;
  readonly source: string;
  readonly sha: string;
}

export interface ScriptRunner {
  run(script: Script, args: readonly string[]): Promise<unknown>;
}

/**
 * The maximum weight of a batch in one script call. It is large enough to amortize the call, and small enough that Redis is not blocked and
 * that two halves of 256 workers take turns.
 */
export const MAX_WEIGHT = 128;
const BYTES_PER_WEIGHT = 4096;

/** Returns the weight of one job or operation in a batch. It counts as several if its `text` is large. */
export function weightOf(text = ''): number {
  return 1 + Math.floor(text.length / BYTES_PER_WEIGHT);
}

/**
 * Assembles a script from shared parts and its own body. A part that is listed twice is included once. The first line makes Redis check the
 * mode before the script starts.
 */
export function script(name: string, mode: ScriptMode, parts: readonly string[], body: string): Script {
  const source = `#!lua${FLAGS[mode]}\n${[...new Set(parts), body].join('')}`;
  return { name, mode, source, sha: createHash('sha1').update(source).digest('hex') };
}

/** Wraps shared parts and a body in a Lua function. The parts cost nothing unless the function is called, and their state is its own. */
export function scopedFunction(signature: string, parts: readonly string[], body: string): string {
  return `
local function ${signature}
${indent([...parts, body].join(''))}
end
`;
}

/**
 * Wraps Lua code in a function called `name`, which runs the code on its first call and returns a table with the exported locals. The
 * variable `<name>_loaded` holds that table, and is nil until then.
 *
 * Redis creates all functions of a script anew on every call, which is a large share of a call for a single job. Code that most calls do
 * not need is therefore loaded on demand.
 */
export function lazyModule(name: string, exports: readonly string[], code: string): string {
  return `
local ${name}_loaded = nil
local function ${name}()
  if ${name}_loaded then return ${name}_loaded end
${indent(code)}
  ${name}_loaded = { ${exports.map((local) => `${local} = ${local}`).join(', ')} }
  return ${name}_loaded
end
`;
}

function indent(code: string): string {
  return code.replace(/^(?=.)/gm, '  ');
}

import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Script } from './script.js';

const files = readdirSync(join(import.meta.dirname, '..'), { recursive: true, encoding: 'utf8' }).filter((file) =>
  file.endsWith('.lua.ts'),
);
const modules: Record<string, Script | string>[] = [];
for (const file of files) modules.push((await import(`../${file}`)) as Record<string, Script | string>);
const SCRIPTS = modules.flatMap((exports) => Object.values(exports)).filter((value) => typeof value === 'object');
const CALL = /redis\.p?call\('(\w+)'/g;
const named = SCRIPTS.map((script) => [script.name, script] as const);

describe('the scripts', () => {
  it.each(named)('%s reads the clock at most once, and before anything else', (_, { source }) => {
    const calls = [...source.matchAll(CALL)].map(([, command]) => command);
    expect(calls.filter((command) => command === 'TIME').length).toBeLessThanOrEqual(1);
    if (calls.includes('TIME')) expect(calls.indexOf('TIME')).toBe(firstRun(source));
  });

  it.each(named)('%s trims no stream of jobs', (_, { source }) => {
    expect(source).not.toMatch(/XTRIM|MINID/);
    for (const [line] of source.matchAll(/.*MAXLEN.*/g)) expect(line).toContain("redis.call('XADD', NS .. 'ctl', 'MAXLEN'");
  });

  it.each(named)('%s unpacks nothing that could be long', (_, { source }) => {
    const unpacked = [...source.matchAll(/unpack\(([^)]*)\)/g)].map(([, what]) => what!);
    const short = ['PIECES[name]', 'NEW_PIECES, 2', 'fields', 'fields, 1, size', 'keys', 'OUTLINE', 'OUTLINE, 1, field_count'];
    for (const what of unpacked) if (!short.includes(what)) expect(what).toMatch(/, (first|last)|first \+ 499/);
  });

  it.each(named)('%s never formats a number with tostring', (_, { source }) => {
    expect(source).not.toMatch(/tostring\(/);
  });

  it.each(named)('%s does not parse or produce JSON', (_, { source }) => {
    expect(source).not.toMatch(/cjson|cmsgpack/);
  });

  it('are rejected by a full Redis only if they add work', () => {
    const refused = SCRIPTS.filter(({ mode }) => mode === 'write').map(({ name }) => name);
    expect(refused.sort()).toEqual(['enqueue', 'enqueue-plain', 'import', 'import-holds', 'probe', 'revise', 'stage-saved']);
    for (const { mode, source } of SCRIPTS) expect(source.startsWith('#!lua flags=allow-oom\n')).toBe(mode === 'drain');
  });

  it('have unique names and hashes', () => {
    expect(new Set(SCRIPTS.map(({ name }) => name)).size).toBe(SCRIPTS.length);
    expect(new Set(SCRIPTS.map(({ sha }) => sha)).size).toBe(SCRIPTS.length);
  });
});

/** Returns the position of the first call outside a function. Indented code runs later. */
function firstRun(source: string): number {
  let place = 0;
  for (const line of source.split('\n')) {
    const calls = [...line.matchAll(CALL)].length;
    if (calls > 0 && !line.startsWith(' ') && !line.startsWith('local function')) return place;
    place += calls;
  }
  return -1;
}

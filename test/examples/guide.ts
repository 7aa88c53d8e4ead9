import { transformSync } from '@swc/core';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { compileFunction } from 'node:vm';

/** Runs the code of a page in docs/getting-started, so that the page cannot drift from its tests. */
export class Guide {
  readonly #text: string;

  constructor(file: string) {
    this.#text = readFileSync(join(import.meta.dirname, '../../docs/getting-started', file), 'utf8');
  }

  /** Runs a code block, and resolves with its exports. */
  async block<T>(index: number, imports: Record<string, unknown>, log?: (line: string) => unknown): Promise<T> {
    const [, source] = Array.from(this.#text.matchAll(/^```ts\n(.*?)^```$/gms))[index]!;
    const { code } = transformSync(source!, {
      jsc: { parser: { syntax: 'typescript', decorators: true }, target: 'es2022' },
      module: { type: 'commonjs' },
    });
    return run(`{ ${code}; return exports; }`, { exports: {}, require: (name: string) => imports[name], console: { log } });
  }

  /** Evaluates the first expression in the second column of the row whose first column contains `label`. */
  async row<T>(label: string, variables: object): Promise<T> {
    const found = Array.from(this.#text.matchAll(/^\|([^|\n]+)\| `([^`]+)`/gm)).find(([, first]) => first!.includes(label));
    if (found === undefined) throw new Error(`the page has no row for ${label}`);
    return run(found[2]!, variables);
  }
}

function run<T>(body: string, variables: object): Promise<T> {
  const compiled = compileFunction(`return (async () => ${body})()`, Object.keys(variables));
  return Reflect.apply(compiled, null, Object.values(variables)) as Promise<T>;
}

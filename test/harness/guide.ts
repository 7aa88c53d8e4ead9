import { transformSync } from '@swc/core';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { compileFunction } from 'node:vm';

/** `ORCHD_TEST_MANUAL` selects another checkout, to show that a test fails on the pages before a correction. */
const ROOT = process.env.ORCHD_TEST_MANUAL ?? join(import.meta.dirname, '../..');

/** Runs the code of a page of the manual, so that the page cannot drift from its tests. Every method throws if its selection is missing. */
export class Guide {
  /** @param name the page's path in `docs` */
  constructor(
    readonly name: string,
    readonly text = readFileSync(join(ROOT, 'docs', name), 'utf8'),
  ) {}

  /** Returns the part of the page between this heading and the next one. */
  section(heading: string): Guide {
    // Code blocks are matched too, so that their comments are not taken for headings.
    const headings = Array.from(this.text.matchAll(/^```[^]*?^```$|^#+ (.*)$/gm)).filter(([, title]) => title !== undefined);
    const i = headings.findIndex(([, title]) => title === heading);
    if (i < 0) throw new Error(`${this.name} has no heading "${heading}"`);
    return new Guide(`"${heading}" in ${this.name}`, this.text.slice(headings[i]!.index, headings[i + 1]?.index));
  }

  /** Returns the text of a code block. `language` is a regular expression. */
  source(index = 0, language = 'ts'): string {
    const found = Array.from(this.text.matchAll(new RegExp(`^\`\`\`(?:${language})\n(.*?)^\`\`\`$`, 'gms')))[index];
    if (found === undefined) throw new Error(`${this.name} has no ${language} block number ${index + 1}`);
    return found[1]!;
  }

  /** Returns the first group of a pattern in the text, such as an advised flag. */
  quote(pattern: RegExp): string {
    const found = pattern.exec(this.text)?.[1];
    if (found === undefined) throw new Error(`${this.name} does not match ${String(pattern)}`);
    return found;
  }

  /** Runs a code block, and resolves with its exports. `variables` replaces globals, and defines what the block only declares. */
  async block<T>(index: number, imports: Record<string, unknown>, variables: object = {}): Promise<T> {
    const { code } = transformSync(this.source(index), {
      jsc: { parser: { syntax: 'typescript', decorators: true }, target: 'es2022' },
      module: { type: 'commonjs' },
    });
    return run(`{ ${code}; return exports; }`, { exports: {}, require: (name: string) => imports[name], ...variables });
  }

  /** Evaluates the first expression in the second column of the row whose first column contains `label`. */
  async row<T>(label: string, variables: object): Promise<T> {
    const found = Array.from(this.text.matchAll(/^\|([^|\n]+)\| `([^`]+)`/gm)).find(([, first]) => first!.includes(label));
    if (found === undefined) throw new Error(`${this.name} has no row for ${label}`);
    return run(`(${found[2]!})`, variables);
  }
}

function run<T>(body: string, variables: object): Promise<T> {
  const compiled = compileFunction(`return (async () => ${body})()`, Object.keys(variables));
  return Reflect.apply(compiled, null, Object.values(variables)) as Promise<T>;
}

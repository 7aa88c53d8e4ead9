// Writes llms.txt, the index of the manual for coding assistants (https://llmstxt.org). The manual's own indexes already have that format,
// so they are only joined, and their links are made relative to the root.
import { readFileSync, writeFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { root } from '../run.mjs';

/** The manual's index, and the indexes that it links to. */
export const MANUAL_INDEXES = ['docs/README.md', 'docs/operations/README.md', 'docs/integrations.md', 'docs/reference/README.md'];

function paragraphsOf(page) {
  const linkFromRoot = (_link, path) => `](${posix.join(posix.dirname(page), path)})`;
  const text = readFileSync(join(root, page), 'utf8').trimEnd();
  return text.replace(/\]\((?!https?:)([^)]+)\)/g, linkFromRoot).split(/\r?\n\r?\n/);
}

export function writeLlmsIndex() {
  const [[, summary, ...guide], ...others] = MANUAL_INDEXES.map(paragraphsOf);
  const sections = others.flat().map((paragraph) => paragraph.replace(/^#/, '##'));
  writeFileSync(join(root, 'llms.txt'), ['# orchd', summary.replace(/^/gm, '> '), ...guide, ...sections].join('\n\n') + '\n');
}

// Builds the website from the repository's Markdown files, which must stay readable on GitHub and in node_modules.
import { cpSync, readFileSync, statSync } from 'node:fs';
import { join, posix } from 'node:path';
import { defineConfig } from 'vitepress';

const ROOT = join(import.meta.dirname, '../..');
const EXCLUDED = ['reports/', 'coverage/', 'test/', 'CONTRIBUTING.md', 'docs/api/report.api.md'];
/** Results from these pages would bury the guides. */
const UNSEARCHED = /^docs\/(api\/|adr\/|bench\/|internals\/|upgrading\/from-)|^examples\/|\/src\/|^[^/]+$/;

/** VitePress sends the source of these functions to the browser, so they cannot use other names in this file. */
const SEARCH_OPTIONS = {
  // Terms match as prefixes, so the "a" in "pause a queue" would match almost every section.
  processTerm: (term) => (/^(an?|and|are|at|be|do|for|how|i|in|is|it|my|of|on|that|the|to)$/i.test(term) ? null : term.toLowerCase()),
  boostDocument: (url) => (url.includes('/guides/') ? 1.5 : 1),
};

/** On a phone, a table scrolls sideways instead of wrapping after every word. Next to the outline, code samples need room for 100 columns. */
const STYLE = `
  @media (max-width: 640px) { td:first-child code { white-space: nowrap } td:last-child { min-width: 18em } }
  @media (min-width: 1280px) {
    #app .VPDoc > .container > .content { padding-inline: 0 }
    #app .VPDoc .content-container { max-width: 900px }
    #app .outline-link { white-space: normal; line-height: 1.4; padding-block: 5px }
  }
  @media (min-width: 1600px) { html:root { --vp-layout-max-width: 1600px } }`;

/** The files that pages link to, and that are not pages themselves. */
const linkedFiles = new Set();

const read = (file) => readFileSync(join(ROOT, file), 'utf8');
const readmeToIndex = (path) => path.replace(/README\.md$/, 'index.md');

/** Produces the same anchors as GitHub. */
const slugify = (title) =>
  title
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-');

/** Each heading of the manual's index becomes a group of the pages that it lists. */
function sidebar() {
  const sections = read('docs/README.md').split(/^##+ /m).slice(1);
  return sections.map((section) => ({
    text: section.split('\n')[0],
    items: Array.from(section.matchAll(/\]\(([^):]+\.md)\)/g), ([, link]) => {
      const page = posix.join('docs', link);
      return { text: /^# (.+)/m.exec(read(page))[1].replaceAll('`', ''), link: `/${readmeToIndex(page)}` };
    }),
  }));
}

/** A directory leads to its README. A source file leads to a `.txt` copy, which browsers display instead of downloading. */
function pathOnSite(path, page) {
  const file = posix.join(posix.dirname(page), path);
  if (statSync(join(ROOT, file)).isDirectory()) return pathOnSite(posix.join(path, 'README.md'), page);
  if (file.endsWith('.md') && !EXCLUDED.some((prefix) => file.startsWith(prefix))) return readmeToIndex(path);
  linkedFiles.add(file);
  return `${path}.txt`;
}

function adaptMarkdown(md) {
  md.core.ruler.push('repository-links', ({ tokens, env }) => {
    const links = tokens.flatMap(({ children }) => children ?? []).filter(({ type }) => type === 'link_open');
    for (const link of links) {
      const href = link.attrGet('href').replace(/^[^:#]+(?=#|$)/, (path) => pathOnSite(path, env.relativePath));
      link.attrSet('href', href);
    }
  });
  // The theme styles only fenced code, so indented commands would overflow.
  md.renderer.rules.code_block = md.renderer.rules.fence;
}

/** By default, Shiki stops highlighting a line after 500 ms, which happens on a busy machine. */
function removeTimeLimit(_code, options) {
  options.tokenizeTimeLimit = 0;
}

export default defineConfig({
  title: 'orchd',
  description: 'A durable job queue and scheduler for Node.js.',
  head: [
    ['link', { rel: 'icon', href: `data:image/svg+xml,${encodeURIComponent(read('libs/api/dashboard/static/icon.svg'))}` }],
    ['style', {}, STYLE],
  ],
  srcDir: ROOT,
  srcExclude: EXCLUDED.map((prefix) => `${prefix}**`),
  outDir: '../reports/site',
  cacheDir: 'node_modules/.cache',
  rewrites: readmeToIndex,
  ignoreDeadLinks: 'localhostLinks',
  markdown: {
    anchor: { slugify },
    // Braces in the manual are text, not HTML attributes.
    attrs: { disable: true },
    config: adaptMarkdown,
    codeTransformers: [{ preprocess: removeTimeLimit }],
  },
  // The pages are outside this directory, so they cannot resolve its packages.
  vite: { resolve: { alias: { vue: join(ROOT, 'site/node_modules/vue') } } },
  themeConfig: {
    nav: [
      { text: 'Manual', link: '/docs/' },
      { text: 'API', link: '/docs/api/' },
    ],
    sidebar: sidebar(),
    outline: [2, 3],
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        miniSearch: { searchOptions: SEARCH_OPTIONS },
        _render: (source, env, md) => (UNSEARCHED.test(env.relativePath) ? '' : md.render(source, env)),
      },
    },
  },
  buildEnd({ outDir }) {
    for (const file of linkedFiles) cpSync(join(ROOT, file), join(outDir, `${file}.txt`));
  },
});

// Writes the API reference with TypeDoc: one Markdown page for each entry point.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Application, Comment, Converter, ReflectionKind } from 'typedoc';
import { load as markdownPlugin, MarkdownPageEvent } from 'typedoc-plugin-markdown';

const INTRODUCTION = `# API reference

Most applications need only these names:

| what | purpose |
| :-- | :-- |
| {@link orchd!createQueue} | Opens a storage and starts the workers, without Nest. |
| {@link orchd!defineJob} | Defines a job type once, so that its requests, its handler and its result are typed. |
| {@link orchd!QueueService} | Enqueues, reads and manages jobs. \`createQueue\` returns one, and Nest injects one. |
| {@link orchd!JobRequest} | The options of a new job, such as its delay, priority and unique key. |
| {@link orchd!Job} | A job as handlers and readers see it. |
| {@link orchd!WorkflowContext} | The second argument of a handler: its abort signal, progress, steps and children. |
| {@link orchd!HandlerOptions} | The queue, timeout, retries and schedules of a job type. |
| {@link orchd!DiscardJob} | The error that a handler throws to make its job dead without another attempt. |
| {@link orchd!OrchdError} | The error that calls reject with. Its \`code\` identifies the cause. |
| {@link "orchd/queue"!QueueModule} | Adds the queue to a Nest application, together with {@link "orchd/storage"!StorageModule} and {@link "orchd/queue"!WorkerPoolModule}. |
| {@link "orchd/queue"!JobHandler} | Makes a Nest provider the handler of a job type. |

There is one page for each entry point of the package. A name that several entry points export is described on only one of their pages, and
an inherited member under the type that declares it. The
[API report](report.api.md) has every signature. \`npm run docs:api\` generates all of these pages from the source.
`;

const OPTIONS = {
  name: 'orchd',
  plugin: [markdownPlugin],
  skipErrorChecking: true,
  logLevel: 'Error',
  // Links to source lines would change with every commit.
  disableSources: true,
  excludeExternals: true,
  excludeInternal: true,
  excludePrivate: true,
  excludeProtected: false,
  sort: ['kind', 'source-order'],
  sortEntryPoints: false,
  router: 'module',
  flattenOutputFiles: true,
  mergeReadme: true,
  hidePageHeader: true,
  hideBreadcrumbs: true,
  // TypeDoc numbers repeated names differently from GitHub, so a link such as `#job-2` needs an explicit anchor.
  useHTMLAnchors: true,
  useCodeBlocks: true,
  expandObjects: true,
  expandParameters: true,
  parametersFormat: 'table',
  propertiesFormat: 'table',
  typeDeclarationFormat: 'table',
  tableColumnSettings: { hideSources: true, hideModifiers: true, hideInherited: true, hideOverrides: true, leftAlignHeaders: true },
};

/** Replacements that remove what only repeats the signature above it: sections without a description, and the links into them. */
const NOISE = [
  // A heading already provides the anchor that has no number.
  [/^<a id="[^"]+(?<!-\d+)"><\/a>\n\n/gm, ''],
  [/^#+ (Type )?Parameters\n\n(?!.*\| Description)(\|.*\n)+\n?/gm, ''],
  [/^#+ Returns\n\n.+\n(\n(?=#|\*\*\*|<a )|(?![^]))/gm, ''],
  [/^#+ (Overrides|Implementation of|Inherited from)\n\n.+\n\n?/gm, ''],
  [/\[(`\w+`)\]\(#type-parameter-[\w-]+\)/g, '$1'],
  [/__namedParameters/g, 'options'],
  // The links of the introduction specify an entry point, which their text does not need.
  [/\["?orchd[\w/]*"?!(\w+)\]/g, '[`$1`]'],
];

export async function writeReference({ entryPoints, tsconfig, types, output }) {
  const readme = join(types, 'README.md');
  writeFileSync(readme, INTRODUCTION);
  // TypeDoc names a page after its file, so each entry point gets a file that declares the name under which users import it.
  const modules = entryPoints
    .toSorted((a, b) => a.name.localeCompare(b.name, 'en'))
    .map(({ name, path }, index) => {
      const file = join(types, `entry-point-${index}.d.ts`);
      writeFileSync(file, `/** @module ${name} */\nexport * from './${path}.js';\n`);
      return file;
    });

  const app = await Application.bootstrapWithPlugins({ ...OPTIONS, entryPoints: modules, tsconfig, readme, out: output });
  app.converter.on(Converter.EVENT_RESOLVE_END, ({ project }) => {
    removeRepeatedMembers(project);
    for (const module of project.children) summarize(module);
  });
  app.renderer.on(MarkdownPageEvent.END, (page) => {
    page.contents = NOISE.reduce((text, [pattern, replacement]) => text.replaceAll(pattern, replacement), page.contents);
  });
  const project = await app.convert();
  if (project) await app.generateOutputs(project);
  if (!project || app.logger.hasErrors()) throw new Error('TypeDoc could not write the API reference.');
}

/** Removes inherited members, because every adapter would repeat the storage contract. Interfaces keep those of an unexported base. */
function removeRepeatedMembers(project) {
  const members = project.getReflectionsByKind(ReflectionKind.Method | ReflectionKind.Property | ReflectionKind.Accessor);
  const repeated = members.filter((member) => {
    const base = member.inheritedFrom ?? member.overwrites;
    return base !== undefined && !member.flags.isStatic && (base.reflection !== undefined || member.parent.kindOf(ReflectionKind.Class));
  });
  for (const member of repeated) project.removeReflection(member);
}

/** Replaces the entries that are described elsewhere with a list of their names: re-exports, and the types that OpenAPI describes. */
function summarize(module) {
  const children = module.children ?? [];
  const sentences = [];
  const replace = (entries, introduction) => {
    if (entries.length > 0) sentences.push(`${introduction}: ${codeList(entries.map(({ name }) => name))}.`);
    for (const entry of entries) module.project.removeReflection(entry);
  };
  const reExports = children.filter((child) => child.kindOf(ReflectionKind.Reference));
  const dtos = children.filter(({ name }) => name.endsWith('Dto'));
  const origins = new Set(reExports.map((child) => child.getTargetReflectionDeep().parent.name));
  replace(reExports, `This entry point also exports these names of ${codeList([...origins])}`);
  replace(dtos, 'The [OpenAPI document](../openapi.json) describes the types of requests and responses');
  if (sentences.length > 0) module.comment = new Comment([{ kind: 'text', text: sentences.join('\n\n') }]);
}

function codeList(names) {
  return names
    .toSorted((a, b) => a.localeCompare(b, 'en'))
    .map((name) => `\`${name}\``)
    .join(', ');
}

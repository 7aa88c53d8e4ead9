// Writes the API reference with TypeDoc: one Markdown page for each entry point.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Application, Converter, ReflectionKind } from 'typedoc';
import { load as markdownPlugin, MarkdownPageEvent } from 'typedoc-plugin-markdown';

const INTRODUCTION = `# API reference

There is one page for each entry point of the package. \`npm run docs:api\` generates the pages from the TSDoc comments in the source.
Inherited members are described under the type that declares them. The [API report](report.api.md) lists every signature in one file.
`;

const OPTIONS = {
  name: 'orchd',
  plugin: [markdownPlugin],
  skipErrorChecking: true,
  logLevel: 'Error',
  // Links to source lines would change with every commit.
  disableSources: true,
  excludeExternals: true,
  excludePrivate: true,
  excludeProtected: false,
  sort: ['kind', 'source-order'],
  sortEntryPoints: false,
  router: 'module',
  flattenOutputFiles: true,
  mergeReadme: true,
  hidePageHeader: true,
  hideBreadcrumbs: true,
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
  [/^#+ (Type )?Parameters\n\n(?!.*\| Description)(\|.*\n)+\n?/gm, ''],
  [/^#+ Returns\n\n.+\n(\n(?=#|\*\*\*)|(?![^]))/gm, ''],
  [/^#+ (Overrides|Implementation of)\n\n.+\n\n?/gm, ''],
  [/\[(`\w+`)\]\(#type-parameter-[\w-]+\)/g, '$1'],
  [/__namedParameters/g, 'options'],
];

export async function writeReference({ entryPoints, tsconfig, types, output }) {
  const readme = join(types, 'README.md');
  writeFileSync(readme, INTRODUCTION);
  // TypeDoc names a page after its file, so each entry point gets a file that declares the name under which users import it.
  const modules = entryPoints.map(({ name, path }, index) => {
    const file = join(types, `entry-point-${index}.d.ts`);
    writeFileSync(file, `/** @module ${name} */\nexport * from './${path}.js';\n`);
    return file;
  });

  const app = await Application.bootstrapWithPlugins({ ...OPTIONS, entryPoints: modules, tsconfig, readme, out: output });
  app.converter.on(Converter.EVENT_RESOLVE_END, ({ project }) => removeRepeatedMembers(project));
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

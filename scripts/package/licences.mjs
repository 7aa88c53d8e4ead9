// Describes the bundled packages. Most licences must be distributed with the code, and scanners cannot see into a bundle.
import { readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../run.mjs';

/** Matches the directory of the package that a file belongs to. */
const PACKAGE = /^.*node_modules\/(@[^/]+\/)?[^/]+/;
const README_SECTION = /\n#+ licen[cs]e\s([^]*?)(\n#|$)/i;
const MIT_TERMS = /^Permission is hereby granted[^]*/m;

const read = (...path) => readFileSync(join(root, ...path), 'utf8');

/**
 * Writes licences.txt and a CycloneDX bill of materials into a directory.
 *
 * @param files The bundled files, relative to the root of the workspace.
 */
export function describeBundle(directory, files) {
  const folders = new Set(files.flatMap((file) => PACKAGE.exec(file)?.[0] ?? []));
  const copies = [...folders].sort().map((folder) => ({ ...JSON.parse(read(folder, 'package.json')), folder }));
  const packages = [...new Map(copies.map((copy) => [purlOf(copy), copy])).values()];
  const licences = packages.map((one) => `${one.name} ${one.version}, ${one.license}\n\n${licenceText(one)}\n`);
  writeFileSync(join(directory, 'licences.txt'), licences.join(`\n${'-'.repeat(80)}\n\n`));
  const metadata = { component: componentOf(JSON.parse(read('package.json'))) };
  const dependencies = [{ ref: metadata.component.purl, dependsOn: packages.map(purlOf) }];
  const bom = { bomFormat: 'CycloneDX', specVersion: '1.5', version: 1, metadata, components: packages.map(componentOf), dependencies };
  writeFileSync(join(directory, 'bom.cdx.json'), `${JSON.stringify(bom, null, 2)}\n`);
}

function purlOf({ name, version }) {
  return `pkg:npm/${name.replace('@', '%40')}@${version}`;
}

function componentOf({ name, version, license }) {
  const purl = purlOf({ name, version });
  return { type: 'library', 'bom-ref': purl, name, version, purl, licenses: [{ expression: license }] };
}

function licenceText({ folder, license, author }) {
  const textsOf = (pattern) =>
    readdirSync(join(root, folder))
      .filter((file) => pattern.test(file))
      .map((file) => read(folder, file).trim());
  const texts = textsOf(/^(licen[cs]e|copying|notice)/i);
  if (texts.length > 0) return texts.join('\n\n');
  const section = README_SECTION.exec(textsOf(/^readme/i).join('\n'))?.[1].trim() ?? '';
  if (/copyright/i.test(section)) return section;
  if (license !== 'MIT' || !author) throw new Error(`${folder} is bundled, but the text of its licence was not found`);
  // The package only refers to the standard terms, which are also orchd's.
  return `${section}\n\nCopyright (c) ${author.name ?? author}\n\n${MIT_TERMS.exec(read('LICENSE'))[0]}`.trim();
}

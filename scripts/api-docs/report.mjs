// Writes the API report with API Extractor: every declaration that users can reach, including protected members.
import { Extractor, ExtractorConfig } from '@microsoft/api-extractor';
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

export function writeReport({ entryPoints, tsconfig, types, output }) {
  // One report has a namespace for each entry point. Separate reports would each repeat the storage contract.
  const index = join(types, 'all-entry-points.d.ts');
  const lines = entryPoints.map(({ name, path }) => `export * as ${name.replaceAll(/\W/g, '_')} from './${path}.js';\n`);
  writeFileSync(index, lines.join(''));

  const projectFolder = dirname(tsconfig);
  const config = ExtractorConfig.prepare({
    packageJsonFullPath: join(projectFolder, 'package.json'),
    configObject: {
      projectFolder,
      mainEntryPointFilePath: index,
      compiler: { tsconfigFilePath: tsconfig, skipLibCheck: true },
      newlineKind: 'lf',
      // Base classes and parameter types are part of the API even if no entry point exports them.
      apiReport: {
        enabled: true,
        reportFileName: 'report',
        reportFolder: output,
        reportTempFolder: output,
        includeForgottenExports: true,
      },
      messages: { compilerMessageReporting: { default: { logLevel: 'error' } } },
    },
  });
  const { succeeded } = Extractor.invoke(config, { localBuild: true });
  if (!succeeded) throw new Error('API Extractor could not write the API report.');
  const report = join(output, 'report.api.md');
  writeFileSync(report, sortExports(readFileSync(report, 'utf8')));
}

/** The names of an entry point are listed in source order, so moving a declaration to another file would look like a change of the API. */
function sortExports(report) {
  return report.replaceAll(/(?<=^ {4}export \{\n)[^}]+(?=\n {4}\})/gm, (names) => names.split(',\n').sort().join(',\n'));
}

// Writes the API report with API Extractor: every declaration that users can reach, including protected members.
import { Extractor, ExtractorConfig } from '@microsoft/api-extractor';
import { writeFileSync } from 'node:fs';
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
        tagsToReport: { '@deprecated': true },
      },
      messages: { compilerMessageReporting: { default: { logLevel: 'error' } } },
    },
  });
  const { succeeded } = Extractor.invoke(config, { localBuild: true });
  if (!succeeded) throw new Error('API Extractor could not write the API report.');
}

import { join } from 'node:path';
import ts from 'typescript';

const FOLDER = join(import.meta.dirname, '..');
const OPTIONS: ts.CompilerOptions = {
  module: ts.ModuleKind.NodeNext,
  target: ts.ScriptTarget.ES2022,
  strict: true,
  noEmit: true,
  skipLibCheck: true,
  experimentalDecorators: true,
  types: ['node'],
};

/** Type-checks in-memory modules and returns the errors. The modules see the packages as an application does. */
export function typeErrors(...modules: readonly string[]): string[] {
  const sources = new Map(modules.map((text, i) => [join(FOLDER, `module-${i}.mts`), text]));
  const disk = ts.createCompilerHost(OPTIONS);
  const host: ts.CompilerHost = {
    ...disk,
    fileExists: (path) => sources.has(path) || disk.fileExists(path),
    getSourceFile: (path, options, ...rest) =>
      sources.has(path) ? ts.createSourceFile(path, sources.get(path)!, options) : disk.getSourceFile(path, options, ...rest),
  };
  const program = ts.createProgram([...sources.keys()], OPTIONS, host);
  return ts.getPreEmitDiagnostics(program).map(({ messageText, file, start = 0 }) => {
    const line = file?.text.slice(file.text.lastIndexOf('\n', start) + 1).split('\n', 1)[0];
    return `${ts.flattenDiagnosticMessageText(messageText, ' ')} in: ${line?.trim()}`;
  });
}

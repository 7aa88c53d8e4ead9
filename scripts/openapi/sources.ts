import { join } from 'node:path';
import ts from 'typescript';

/** Gives access to the types and TSDoc of libs/api, which do not exist at run time. */
export class Sources {
  readonly checker: ts.TypeChecker;
  readonly #types = new Map<string, ts.Type>();

  constructor(root: string) {
    const { config } = ts.readConfigFile(join(root, 'tsconfig.json'), (path) => ts.sys.readFile(path)) as { config: unknown };
    const { options } = ts.parseJsonConfigFileContent(config, ts.sys, root);
    const program = ts.createProgram([join(root, 'libs/api/src/index.ts')], { ...options, types: [], incremental: false });
    this.checker = program.getTypeChecker();
    for (const file of program.getSourceFiles()) {
      if (!file.fileName.includes('libs/api/src/')) continue;
      for (const node of file.statements) {
        if (!ts.isClassDeclaration(node) && !ts.isInterfaceDeclaration(node)) continue;
        this.#types.set(node.name!.text, this.checker.getTypeAtLocation(node));
      }
    }
  }

  /** Returns a class or interface that libs/api declares. */
  type(name: string): ts.Type {
    const type = this.#types.get(name);
    if (type === undefined) throw new Error(`${name} must be a class or an interface of libs/api`);
    return type;
  }

  /** Returns the type that a method returns or resolves to. */
  resultOf(method: ts.Symbol): ts.Type {
    const [signature] = this.checker.getTypeOfSymbol(method).getCallSignatures();
    return this.checker.getAwaitedType(signature!.getReturnType())!;
  }

  /** Returns the TSDoc of a symbol as one line. */
  description(symbol: ts.Symbol): string | undefined {
    return ts.displayPartsToString(symbol.getDocumentationComment(this.checker)).replaceAll(/\s+/g, ' ') || undefined;
  }
}

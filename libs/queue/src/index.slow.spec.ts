import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import ts from 'typescript';

const LIBS = join(import.meta.dirname, '../..');

/** Returns the types that a declaration exposes to its users, which excludes private members, decorators and function bodies. */
function shownTypes(declaration: ts.Node): ts.TypeReferenceNode[] {
  const found: ts.TypeReferenceNode[] = [];
  const visit = (node: ts.Node): void => {
    const isPrivate = ts.canHaveModifiers(node) && ts.getModifiers(node)?.some(({ kind }) => kind === ts.SyntaxKind.PrivateKeyword);
    const isInternal = ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal');
    if (isPrivate || isInternal || ts.isBlock(node) || ts.isDecorator(node)) return;
    const name = (node as Partial<ts.NamedDeclaration>).name;
    if (name && (ts.isPrivateIdentifier(name) || ts.isComputedPropertyName(name))) return;
    if (ts.isTypeReferenceNode(node)) found.push(node);
    ts.forEachChild(node, visit);
  };
  visit(declaration);
  return found;
}

it('the package exports every type that its API exposes', () => {
  const index = join(import.meta.dirname, 'index.ts');
  const { options } = ts.parseJsonConfigFileContent(
    ts.readConfigFile(join(LIBS, '../tsconfig.base.json'), (path) => ts.sys.readFile(path)).config,
    ts.sys,
    LIBS,
  );
  const program = ts.createProgram([index], { ...options, noEmit: true, types: ['node'] });
  const checker = program.getTypeChecker();
  const resolved = (symbol: ts.Symbol): ts.Symbol => (symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol);
  const exported = new Set(checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(index)!)!).map(resolved));

  const missing = new Set<string>();
  for (const symbol of exported) {
    for (const declaration of symbol.declarations ?? []) {
      // Only the data types of the storage count, because the types that its classes expose are meant for adapter authors.
      const isOfStorage = !declaration.getSourceFile().fileName.startsWith(join(LIBS, 'queue/src'));
      if (isOfStorage && !ts.isInterfaceDeclaration(declaration)) continue;
      for (const { typeName } of shownTypes(declaration)) {
        const shown = checker.getSymbolAtLocation(typeName);
        const type = shown && resolved(shown);
        const file = type?.declarations?.[0]?.getSourceFile().fileName ?? '';
        const isOurs = /(libs|@orchd)[\\/](queue|storage)[\\/]/.test(file);
        if (type && isOurs && !(type.flags & ts.SymbolFlags.TypeParameter) && !exported.has(type)) missing.add(type.name);
      }
    }
  }
  expect([...missing]).toEqual([]);
});

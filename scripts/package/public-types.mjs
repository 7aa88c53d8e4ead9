// Editors ignore `@internal`, and would offer such members to users. TypeScript's `stripInternal` is no help, because it also removes
// the top-level declarations that others refer to, and the packages of the workspace need each other's internal members.
import ts from 'typescript';

/**
 * Returns the text of a declaration file without the `@internal` members of its classes and interfaces.
 *
 * @param {string} text
 * @returns {string}
 */
export function withoutInternalMembers(text) {
  /** @type {ts.Node[]} */
  const members = [];
  /** @param {ts.Node} node */
  const visit = (node) => {
    const isMember = ts.isClassElement(node) || ts.isTypeElement(node);
    if (isMember && ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal')) members.push(node);
    else ts.forEachChild(node, visit);
  };
  visit(ts.createSourceFile('types.d.ts', text, ts.ScriptTarget.Latest, true));
  return members.reduceRight((rest, { pos, end }) => rest.slice(0, pos) + rest.slice(end), text);
}

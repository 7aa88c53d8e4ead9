// An ESLint rule that allows `void` for one purpose: marking a promise that is deliberately not awaited.
// Any other use squeezes a statement into an expression, as in `() => void (a || b++)`.
export default {
  meta: {
    type: 'suggestion',
    schema: [],
    messages: { notPromise: 'Use `void` only to discard a promise. Write this as a statement in a block.' },
  },
  create(context) {
    const services = context.sourceCode.parserServices;

    function isPromise(node) {
      if (node.type === 'AssignmentExpression' || node.type === 'LogicalExpression' || node.type === 'ConditionalExpression') return false;
      // JavaScript files have no type information, so only a call can be assumed to return a promise.
      if (!services?.program) return node.type === 'CallExpression' || node.type === 'ChainExpression';
      const type = services.getTypeAtLocation(node);
      return (type.isUnion() ? type.types : [type]).some((member) => member.getProperty('then') !== undefined);
    }

    return {
      'UnaryExpression[operator="void"]'(node) {
        if (!isPromise(node.argument)) context.report({ node, messageId: 'notPromise' });
      },
    };
  },
};

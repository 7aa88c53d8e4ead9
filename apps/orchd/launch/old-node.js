// This file must parse on any version of Node, so it avoids newer syntax.
const [major, minor] = process.versions.node.split('.').map(Number);

/** The error message if this version of Node cannot run orchd, or null. */
module.exports =
  major > 20 || (major === 20 && minor >= 19)
    ? null
    : 'orchd needs Node 20.19 or newer, and this is ' + process.version + ': install one from https://nodejs.org';

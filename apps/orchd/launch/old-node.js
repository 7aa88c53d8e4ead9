// This file must parse on any version of Node, so it avoids newer syntax.
const major = parseInt(process.versions.node, 10);

/** The error message if this version of Node cannot run orchd, or null. */
module.exports =
  major >= 26 ? null : 'orchd needs Node 26 or newer, and this is ' + process.version + ': install one from https://nodejs.org';

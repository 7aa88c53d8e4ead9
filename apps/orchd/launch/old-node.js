// This file must parse on any version of Node, so it avoids newer syntax.
const major = parseInt(process.versions.node, 10);
// Bun and Deno report the version of Node that they emulate.
const remedy = process.versions.bun || process.versions.deno ? 'use at least Bun 1.5 or Deno 2.9' : 'install one from https://nodejs.org';

/** The error message if this version of Node cannot run orchd, or null. */
module.exports = major >= 26 ? null : 'orchd needs Node 26 or newer, and this is ' + process.version + ': ' + remedy;

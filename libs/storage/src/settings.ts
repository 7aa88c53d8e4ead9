// The setting parsers, which the command line loads without the rest of `internal.ts`. The published package does not export this entry point.
export { OrchdError } from './contract/errors.js';
export { bareText, durationMs, environmentText, withBareNames } from './settings/setting-text.js';

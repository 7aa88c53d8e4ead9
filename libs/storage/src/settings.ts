// The setting parsers, which the command line loads without the rest of `internal.ts`. The published package does not export this entry point.
export { OrchdError } from './contract/errors.js';
export { misspelledVariables } from './settings/misspelled-variables.js';
export { BadSetting, bareText, durationMs } from './settings/setting-text.js';
export { environmentText, withBareNames } from './settings/environment.js';

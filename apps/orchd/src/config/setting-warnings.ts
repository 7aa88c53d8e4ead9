import { bareText, environmentName, environmentText, isServiceLink, missingUrlFileWarning } from '@orchd/storage/internal';
import { type ServiceSetting } from './setting-table.js';
import type { Settings } from './settings.js';
import { shadowedVariables } from './shadowed-variables.js';

export interface GivenSetting {
  readonly definition: ServiceSetting<unknown>;
  /** One value for each use of the flag. */
  readonly flagValues: readonly string[];
  /** The value that was used, or undefined if the default applies. */
  readonly text: string | undefined;
}

/** Explains every flag and variable that is set but does not do what it appears to do. Values are never shown, because they may be secrets. */
export function settingWarnings(given: readonly GivenSetting[], settings: Settings, environment: NodeJS.ProcessEnv): string[] {
  return given.flatMap((setting) => [...overridden(setting, environment), ...ineffective(setting, settings, environment)]);
}

function overridden({ definition: { flag, secret }, flagValues }: GivenSetting, environment: NodeJS.ProcessEnv): string[] {
  const variable = environmentName(flag);
  const isOwnVariable = !isServiceLink(variable, environment[variable] ?? '');
  const warnings = isOwnVariable ? shadowedVariables(environment, variable, `--${flag}`, flagValues.at(-1)) : [];
  if (new Set(flagValues).size > 1) warnings.push(`--${flag} is given ${flagValues.length} times, and only the last value has an effect`);
  const isFileEmpty = secret && environment[`${variable}_FILE`] === '' && !environmentText(environment, variable);
  if (isFileEmpty && flagValues.length === 0) warnings.push(`${variable}_FILE has no effect, because it is empty`);
  const missingFile = secret && flagValues.length === 0 ? missingUrlFileWarning(environment, variable) : undefined;
  return missingFile ? [...warnings, missingFile] : warnings;
}

function ineffective({ definition, flagValues, text }: GivenSetting, settings: Settings, environment: NodeJS.ProcessEnv): string[] {
  if (text === undefined) return [];
  const variable = environmentName(definition.flag);
  const isFromFile = definition.secret && Boolean(environment[`${variable}_FILE`]) && !environment[variable];
  const source = flagValues.length > 0 ? `--${definition.flag}` : `${variable}${isFromFile ? '_FILE' : ''}`;
  const value = bareText(text);
  // An empty flag is the way to cancel a variable. Otherwise an empty value usually comes from a shell variable that was not set.
  const cancelsVariable = flagValues.length > 0 && Boolean(environment[variable] ?? environment[`${variable}_FILE`]);
  if (value === '') return cancelsVariable ? [] : [`${source} has no effect, because it is empty`];
  const caveat = definition.caveats?.map((check) => check(settings, value)).find((result) => result !== null);
  return caveat === undefined ? [] : [`${source} ${caveat}`];
}

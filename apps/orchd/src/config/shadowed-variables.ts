import { bareText, environmentText } from '@orchd/storage/settings';

/**
 * Returns a warning for `variable` and for its `_FILE` form if they are set but overridden by a flag. Values are never shown, because they may
 * be secrets.
 */
export function shadowedVariables(env: NodeJS.ProcessEnv, variable: string, flag: string, flagValue: string | undefined): string[] {
  if (flagValue === undefined) return [];
  return [variable, `${variable}_FILE`]
    .filter((name) => !['', bareText(flagValue)].includes(bareText(environmentText(env, name) ?? '')))
    .map((name) => `${name} has no effect, because ${flag} overrides it`);
}

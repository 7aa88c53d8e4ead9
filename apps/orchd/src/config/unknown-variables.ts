import { environmentName, isServiceLink, isSet, misspelledVariables, misspellingOf, nameDistance, namesOf } from '@orchd/storage/internal';
import { SETTING_TABLE } from './setting-table.js';

/** Matches the names that people are likely to guess for the token variable. */
const TOKEN_BY_ANOTHER_NAME =
  /^ORCHD_((API|HTTP|AUTH|BEARER|ACCESS|SECRET|ADMIN)_?)*(TOKEN|KEY|SECRET|PASSWORD|AUTH)S?(_(API|FILE|FILENAME|PATH))?$/;

/** A variable that resembles a setting that is not set is a problem. Any other unknown variable with our prefix gets a warning. */
export function unknownVariables(env: NodeJS.ProcessEnv, hasFlag: (flag: string) => boolean): { problems: string[]; warnings: string[] } {
  const settings = Object.values(SETTING_TABLE).map(({ flag, secret }) => ({
    name: environmentName(flag),
    secret,
    isGiven: hasFlag(flag),
  }));
  const token = settings.find(({ name }) => name === environmentName(SETTING_TABLE.apiTokens.flag))!;
  // `ORCHD_URL` is read by the client commands, which often share an environment with the service.
  const known = ['ORCHD_URL', ...settings.flatMap(namesOf)];
  const misspelled = misspelledVariables(env, settings);
  const warnings: string[] = [];
  for (const [name, text = ''] of Object.entries(env)) {
    const normalized = name.toUpperCase().replaceAll('-', '_');
    if (!normalized.startsWith('ORCHD_') || known.includes(name) || isServiceLink(name, text)) continue;
    if (misspelled.some((found) => found.name === name)) continue;
    const isToken = TOKEN_BY_ANOTHER_NAME.test(normalized);
    const nearest = isToken
      ? token.name
      : known.reduce((best, next) => (nameDistance(normalized, next) < nameDistance(normalized, best) ? next : best));
    if (isToken && text !== '' && !isSet(token, env)) misspelled.push({ name, problem: misspellingOf(token.name) });
    else warnings.push(`${name}: is not an orchd setting; the closest one is ${nearest}`);
  }
  return { problems: misspelled.map(({ name, problem }) => `${name}: ${problem}`), warnings };
}

import leven from 'leven';
import { environmentName } from '@orchd/storage/internal';
import { SETTING_TABLE } from './setting-table.js';

const ALL = Object.values(SETTING_TABLE).map(({ flag, secret = false }) => ({ name: environmentName(flag), secret }));
const SECRETS = ALL.filter(({ secret }) => secret).map(({ name }) => name);
/** `ORCHD_URL` is read by the client commands, which often share an environment with the service. */
const KNOWN = ['ORCHD_URL', ...ALL.map(({ name }) => name), ...SECRETS.map((name) => `${name}_FILE`)];
const TOKEN = environmentName(SETTING_TABLE.apiTokens.flag);

/** Kubernetes sets these variables in every pod for Services with names such as `orchd` or `orchd-redis`. */
const SERVICE_LINK = /^ORCHD_(.+_)?(SERVICE_HOST|SERVICE_PORT(_.+)?|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)$/;
/** Matches the names that people are likely to guess for the token variable. */
const TOKEN_BY_ANOTHER_NAME =
  /^ORCHD_((API|HTTP|AUTH|BEARER|ACCESS|SECRET|ADMIN)_?)*(TOKEN|KEY|SECRET|PASSWORD|AUTH)S?(_(API|FILE|FILENAME|PATH))?$/;
const MAX_TYPOS = 2;

export interface UnknownVariable {
  readonly name: string;
  readonly nearest: string;
  /** True if the name resembles a secret that is not set, which would leave something unprotected. */
  readonly isUnsafe: boolean;
}

/** Also matches `ORCHD_PORT=tcp://...`, which a Service named orchd causes unless the pod sets the variable itself. */
export function isServiceLink(name: string, text: string): boolean {
  return SERVICE_LINK.test(name) || (name.endsWith('_PORT') && /^(tcp|udp|sctp):\/\//.test(text));
}

export function unknownVariables(environment: NodeJS.ProcessEnv, isSet: (name: string) => boolean): UnknownVariable[] {
  return Object.entries(environment).flatMap(([name, text = '']) => {
    const normalized = name.toUpperCase().replaceAll('-', '_');
    const isOurs = normalized.startsWith('ORCHD_') || leven(normalized.replace(/_FILE$/, ''), TOKEN) === 1;
    if (!isOurs || KNOWN.includes(name) || isServiceLink(name, text)) return [];
    const isToken = TOKEN_BY_ANOTHER_NAME.test(normalized);
    const nearest = isToken ? TOKEN : KNOWN.reduce((best, known) => (leven(normalized, known) < leven(normalized, best) ? known : best));
    const secret = SECRETS.find((known) => nearest.startsWith(known));
    const isTypo = isToken || leven(normalized, nearest) <= MAX_TYPOS;
    return [{ name, nearest, isUnsafe: isTypo && secret !== undefined && !isSet(secret) }];
  });
}

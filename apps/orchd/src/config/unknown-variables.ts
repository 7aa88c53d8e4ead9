import leven from 'leven';
import { SETTING_TABLE, environmentName } from './setting-table.js';

const ALL = Object.values(SETTING_TABLE).map(({ flag, secret = false }) => ({ name: environmentName(flag), secret }));
const SECRETS = ALL.filter(({ secret }) => secret).map(({ name }) => name);
/** `ORCHD_URL` is for the commands that speak to a service. */
const KNOWN = ['ORCHD_URL', ...ALL.map(({ name }) => name), ...SECRETS.map((name) => `${name}_FILE`)];
const TOKEN = environmentName(SETTING_TABLE.apiTokens.flag);

/** Kubernetes tells every pod where the Services of its namespace are: `orchd`, `orchd-redis` and so on by these names. */
const SERVICE_LINK = /^ORCHD_(.+_)?(SERVICE_HOST|SERVICE_PORT(_.+)?|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)$/;
/** Likely guesses at the name of the token's variable. */
const TOKEN_BY_ANOTHER_NAME =
  /^ORCHD_((API|HTTP|AUTH|BEARER|ACCESS|SECRET|ADMIN)_?)*(TOKEN|KEY|SECRET|PASSWORD|AUTH)S?(_(API|FILE|FILENAME|PATH))?$/;
/** Letters that are wrong, missing or too many in a slip of the fingers. */
const SLIP = 2;

export interface UnknownVariable {
  readonly name: string;
  /** The setting that is most like it. */
  readonly nearest: string;
  /** It looks like a secret that is not set: what it was to protect would be open. */
  readonly isUnsafe: boolean;
}

/** `ORCHD_PORT=tcp://...` too, of a Service named orchd. A setting of the pod's own would stand in its place. */
export function isServiceLink(name: string, text: string): boolean {
  return SERVICE_LINK.test(name) || (name.endsWith('_PORT') && /^(tcp|udp|sctp):\/\//.test(text));
}

/** The variables that look like settings of the service and are none. */
export function unknownVariables(environment: NodeJS.ProcessEnv, isSet: (name: string) => boolean): UnknownVariable[] {
  return Object.entries(environment).flatMap(([name, text = '']) => {
    const bare = name.replace(/^\ufeff/, '');
    const asked = bare.trim().toUpperCase().replaceAll('-', '_');
    const isOurs = asked.startsWith('ORCHD_') || leven(asked.replace(/_FILE$/, ''), TOKEN) === 1;
    if (!isOurs || KNOWN.includes(bare) || isServiceLink(name, text)) return [];
    const isToken = TOKEN_BY_ANOTHER_NAME.test(asked);
    const nearest = isToken ? TOKEN : mostLike(asked);
    const secret = SECRETS.find((known) => nearest.startsWith(known));
    const isSlip = isToken || leven(asked, nearest) <= SLIP;
    return [{ name, nearest, isUnsafe: isSlip && secret !== undefined && !isSet(secret) }];
  });
}

function mostLike(name: string): string {
  return KNOWN.reduce((best, known) => (leven(name, known) < leven(name, best) ? known : best));
}

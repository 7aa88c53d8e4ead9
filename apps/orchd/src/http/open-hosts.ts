import type { ApiToken } from '@orchd/api';
import { HttpProblem } from '@orchd/api/internal';
import { isIP } from 'node:net';

/** The settings that decide who can use the API. */
export interface Exposure {
  readonly apiTokens: readonly ApiToken[];
  readonly role: string;
  readonly host: string;
  readonly openHosts: readonly string[];
}

/** These names are reserved, so no website can have one. Containers know their machine as `host.docker.internal`. */
const LOCAL_NAME = /^localhost$|\.(localhost|internal)$/;

/** Returns whether callers need no token to read and change jobs. A worker serves only statistics. */
export function isOpen({ apiTokens, role }: Exposure): boolean {
  return apiTokens.length === 0 && role !== 'worker';
}

export function isLoopback(address: string): boolean {
  return /^((::ffff:)?127[.]|::1$)/.test(address);
}

/**
 * Rejects a request to an open API under an unknown name. A website can point its own name at this machine (DNS rebinding), and its pages
 * then have the same origin as the API. Such a page can set `X-Forwarded-Host`, but not `Host`.
 */
export function unknownHostProblem(header: string | undefined, exposure: Exposure): HttpProblem | null {
  // Browsers always send the header.
  if (!header || !isOpen(exposure)) return null;
  const name = header.toLowerCase().replace(/\.?(:\d*)?$/, '');
  if (isIP(name.replace(/^\[(.*)\]$/, '$1')) !== 0 || LOCAL_NAME.test(name) || name === exposure.host.toLowerCase()) return null;
  if (exposure.openHosts.includes(name) || exposure.openHosts.includes('*')) return null;
  return new HttpProblem(
    'forbidden',
    `this service has no API token, so it does not answer to the name ${name}; start it with --api-token, or list the name in --open-hosts`,
  );
}

import { lookup as systemLookup, type LookupAddress, type LookupOptions } from 'node:dns';
import { BlockList, isIP, isIPv6 } from 'node:net';
import type { HttpHost } from '../../config/settings.js';

/** The request is not allowed, so a retry would not help. */
export class OutboundRefusal extends Error {
  override readonly name = 'OutboundRefusal';
}

/** These are blocked regardless of `--http-allow`: link-local and other cloud metadata addresses, and addresses that are not hosts. */
const NEVER = new BlockList();
for (const [net, prefix] of [
  ['169.254.0.0', 16],
  ['168.63.129.16', 32], // Azure
  ['100.100.100.200', 32], // Alibaba
  ['192.0.0.192', 32], // Oracle
  ['0.0.0.0', 8],
  ['224.0.0.0', 3],
] as const) {
  NEVER.addSubnet(net, prefix, 'ipv4');
  // An IPv6-only network reaches the same addresses through NAT64.
  NEVER.addSubnet(`64:ff9b::${net}`, 96 + prefix, 'ipv6');
}
for (const [net, prefix] of [
  ['fe80::', 10],
  ['fd00:ec2::254', 128], // AWS
  ['fd00:ec2::23', 128], // AWS, for pods
  ['fd20:ce::254', 128], // Google
  ['fd00:c1::a9fe:a9fe', 128], // Oracle
  ['fd00:42::42', 128], // Scaleway
  ['::', 128],
  ['ff00::', 8],
] as const) {
  NEVER.addSubnet(net, prefix, 'ipv6');
}
/** Loopback must be listed explicitly, so that a public host name cannot lead to this machine. */
const LOOPBACK = new BlockList();
LOOPBACK.addSubnet('127.0.0.0', 8, 'ipv4');
LOOPBACK.addAddress('::1', 'ipv6');

/** Throws {@link OutboundRefusal} unless the URL is http or https and its host and port are allowed. */
export function assertAllowed(url: URL, allowed: readonly HttpHost[]): void {
  if (url.protocol !== 'http:' && url.protocol !== 'https:') throw new OutboundRefusal(`${url.protocol} is neither http: nor https:`);
  const { host, port } = allowing(url);
  if (!allowed.some((entry) => (entry.port ?? defaultPortOf(url)) === port && matches(entry.host, host))) {
    throw new OutboundRefusal(`${url.host} is not listed in --http-allow`);
  }
  if (isIP(host) !== 0) assertAddress(host, host);
}

/** Returns the entry of `--http-allow` that allows exactly this URL's host and port. */
export function allowing(url: URL): HttpHost {
  // A URL drops the default port of its scheme, even if it was written out.
  return { host: bareHost(url), port: url.port === '' ? defaultPortOf(url) : Number(url.port) };
}

function defaultPortOf({ protocol }: URL): number {
  return protocol === 'https:' ? 443 : 80;
}

/**
 * Resolves the host of a connection. The addresses that are checked here are the ones that are dialed, which prevents DNS rebinding.
 */
export function guardedLookup(hostname: string, options: LookupOptions, done: (...args: unknown[]) => void): void {
  systemLookup(hostname, { ...options, all: true }, (error, addresses: LookupAddress[]) => {
    if (error) return done(error);
    try {
      for (const { address } of addresses) assertAddress(hostname, address);
    } catch (refusal) {
      return done(refusal);
    }
    if (options.all) done(null, addresses);
    else done(null, addresses[0]!.address, addresses[0]!.family);
  });
}

function assertAddress(host: string, address: string): void {
  const family = isIPv6(address) ? 'ipv6' : 'ipv4';
  if (NEVER.check(address, family)) throw new OutboundRefusal(`${host} resolves to ${address}, which is always blocked`);
  const isExplicit = host === 'localhost' || isIP(host) !== 0;
  if (LOOPBACK.check(address, family) && !isExplicit) throw new OutboundRefusal(`${host} resolves to ${address}, which is this machine`);
}

function matches(pattern: string, host: string): boolean {
  return pattern.startsWith('*.') ? host.endsWith(pattern.slice(1)) && host.length > pattern.length - 1 : host === pattern;
}

/** Removes the brackets of an IPv6 address and the trailing dot of a fully qualified name. */
function bareHost({ hostname }: URL): string {
  return hostname.replace(/^\[(.*)\]$/, '$1').replace(/[.]$/, '');
}

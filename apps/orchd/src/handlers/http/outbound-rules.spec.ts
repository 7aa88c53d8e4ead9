import { describe, expect, it } from '@jest/globals';
import { httpHosts } from '../../config/setting-parsers.js';
import { assertAllowed, guardedLookup, OutboundRefusal } from './outbound-rules.js';

const allow = (list: string, url: string) => () => assertAllowed(new URL(url), httpHosts(list));

describe('an outbound request', () => {
  it.each([
    ['example.org', 'https://example.org/x'],
    ['example.org', 'http://EXAMPLE.org./x'],
    ['example.org:8080', 'http://example.org:8080'],
    ['example.org:443', 'https://example.org/x'],
    ['example.org:80', 'http://example.org:80/x'],
    ['example.org:443', 'http://example.org:443/x'],
    ['*.example.org', 'https://a.b.example.org'],
    ['[2001:db8::1]:81', 'http://[2001:DB8::1]:81/'],
    ['10.0.0.7', 'http://10.0.0.7/'],
    ['127.0.0.1:9', 'http://0x7f.1:9/'],
  ])('is allowed by the list %s: %s', (list, url) => {
    expect(allow(list, url)).not.toThrow();
  });

  it.each([
    ['', 'https://example.org/'],
    ['example.org', 'https://example.org:8443/'],
    ['example.org', 'http://example.org:443/'],
    ['example.org:80', 'https://example.org/'],
    ['example.org:443', 'http://example.org/'],
    ['example.org', 'https://example.org.evil.test/'],
    ['example.org', 'https://example.org@evil.test/'],
    ['*.example.org', 'https://example.org/'],
    ['*.example.org', 'https://notexample.org/'],
    ['example.org', 'ftp://example.org/'],
    ['169.254.169.254', 'http://169.254.169.254/latest/meta-data'],
    ['169.254.169.254', 'http://2852039166/'],
    ['[::ffff:a9fe:a9fe]', 'http://[::ffff:169.254.169.254]/'],
    ['[fe80::1]', 'http://[fe80::1]/'],
    ['168.63.129.16', 'http://168.63.129.16/metadata/instance'],
    ['[::ffff:a83f:8110]', 'http://[::ffff:168.63.129.16]/'],
    ['[64:ff9b::a83f:8110]', 'http://[64:ff9b::168.63.129.16]/'],
    ['192.0.0.192', 'http://192.0.0.192/latest'],
    ['100.100.100.200', 'http://100.100.100.200/latest'],
    ['[fd00:ec2::254]', 'http://[fd00:ec2::254]/'],
    ['[fd00:ec2::23]', 'http://[fd00:ec2::23]/v1/credentials'],
    ['[fd20:ce::254]', 'http://[fd20:ce::254]/computeMetadata/v1'],
    ['[fd00:c1::a9fe:a9fe]', 'http://[fd00:c1::a9fe:a9fe]/opc/v2'],
    ['[fd00:42::42]', 'http://[fd00:42::42]/conf'],
    ['0.0.0.0', 'http://0.0.0.0/'],
  ])('is rejected by the list %j: %s', (list, url) => {
    expect(allow(list, url)).toThrow(OutboundRefusal);
  });

  it('checks the resolved address when it connects, and reaches this machine only by its own names', async () => {
    const lookup = (name: string) => new Promise((resolve) => guardedLookup(name, { all: true }, (error) => resolve(error)));
    expect(await lookup('localhost')).toBeNull();
    expect(await lookup('127.0.0.1')).toBeNull();
    expect(await lookup('169.254.169.254')).toBeInstanceOf(OutboundRefusal);
  });
});

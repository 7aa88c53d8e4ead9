import { afterEach, describe, expect, it, jest } from '@jest/globals';
import dns, { type LookupAddress } from 'node:dns';
import { once } from 'node:events';
import { connect } from 'node:net';
import { pino } from 'pino';
import { readSettings } from '../config/read-settings.js';
import { Service } from './service.js';

/** Resolves when the service listens. */
async function listening(flags: readonly string[]): Promise<{ service: Service; port: number; ended: Promise<unknown> }> {
  const command = readSettings(['--storage', 'memory', '--port', '0', '--shutdown-grace-ms', '0', ...flags], {});
  if (command.kind !== 'run') throw new Error(JSON.stringify(command));
  let service!: Service;
  let ended!: Promise<unknown>;
  const port = await new Promise<number>((resolve, reject) => {
    const write = (text: string): void => {
      const line = JSON.parse(text) as { msg: string; port: number };
      if (line.msg === 'listening') resolve(line.port);
    };
    service = new Service(command.settings, pino({}, { write }));
    ended = service.run();
    ended.catch(reject);
  });
  return { service, port, ended };
}

describe('Service', () => {
  afterEach(() => {
    jest.restoreAllMocks();
  });

  it('listens on only one address of a host name that has two, because Fastify would open a second server without our limits', async () => {
    const addresses = ['127.0.0.1', '127.0.0.2'].map((address): LookupAddress => ({ address, family: 4 }));
    const lookup = dns.lookup as (...args: unknown[]) => void;
    jest
      .spyOn(dns, 'lookup')
      .mockImplementation(((host: string, options: { all?: boolean }, done: (...result: unknown[]) => void) =>
        host === 'localhost' && options.all ? done(null, addresses) : lookup(host, options, done)) as never);
    const { service, port, ended } = await listening(['--host', 'localhost']);
    const [error] = (await once(connect(port, '127.0.0.2'), 'error').catch((reason: unknown) => [reason])) as [NodeJS.ErrnoException];
    expect(error.code).toBe('ECONNREFUSED');
    const timers = jest.spyOn(globalThis, 'setTimeout');
    service.stop('SIGTERM');
    expect(await ended).toBe(0);
    // This is the timer for the forced exit, which `process.exit` does not wait for.
    clearTimeout(timers.mock.results[0]!.value as NodeJS.Timeout);
  });
});

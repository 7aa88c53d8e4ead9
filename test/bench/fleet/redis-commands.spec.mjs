import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { describe, expect, it } from '@jest/globals';
import { countCommands } from './redis-commands.mjs';

const encode = (...args) => `*${args.length}\r\n${args.map((arg) => `$${Buffer.byteLength(arg)}\r\n${arg}\r\n`).join('')}`;
const THREE_COMMANDS = Buffer.from(encode('CLIENT', 'UNBLOCK', '7') + encode('EVALSHA', '', `ü\r\n${encode('PING')}`) + encode('PING'));

describe('counting Redis commands', () => {
  it.each([1, 7, 1000])('counts the commands on a socket, but none inside an argument, in writes of %i bytes', async (size) => {
    const server = createServer((peer) => peer.resume()).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const { port } = server.address();
    const commands = countCommands(port);
    const socket = connect(port, '127.0.0.1');
    await once(socket, 'connect');
    for (let at = 0; at < THREE_COMMANDS.length; at += size) socket.write(THREE_COMMANDS.subarray(at, at + size));
    commands.stop();
    await Promise.all([once(socket.end(), 'close'), once(server.close(), 'close')]);
    expect(commands.read()).toBe(3);
  });
});

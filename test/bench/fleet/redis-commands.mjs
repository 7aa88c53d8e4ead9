// Counts commands where a process writes them to its sockets, which works for any client library. The server cannot supply this figure: its
// statistics include the commands that scripts run, and MONITOR omits CLIENT UNBLOCK.
import { subscribe, unsubscribe } from 'node:diagnostics_channel';

/** Counts the commands on the connections that this process opens to `port` from now on. */
export function countCommands(port) {
  let sent = 0;
  const count = (socket) => {
    if (socket.remotePort !== port) return;
    const write = socket.write.bind(socket);
    const commandsIn = commandReader();
    socket.write = (chunk, ...rest) => {
      sent += commandsIn(Buffer.from(chunk));
      return write(chunk, ...rest);
    };
  };
  const watch = ({ socket }) => socket.once('connect', () => count(socket));
  subscribe('net.client.socket', watch);
  return { read: () => sent, stop: () => unsubscribe('net.client.socket', watch) };
}

/** Returns a function that takes the next bytes of a connection, and returns how many commands start in them. */
function commandReader() {
  let unread = Buffer.alloc(0);
  let offset = 0;
  return (chunk) => {
    unread = Buffer.concat([unread, chunk]);
    let commands = 0;
    // A command is a line `*COUNT`, followed by a line `$LENGTH` and a value for each argument.
    for (let end = unread.indexOf('\r\n', offset); end !== -1; end = unread.indexOf('\r\n', offset)) {
      const line = unread.toString('latin1', offset, end);
      offset = end + 2;
      if (line.startsWith('*')) commands++;
      else offset += Number(line.slice(1)) + 2;
    }
    const consumed = Math.min(offset, unread.length);
    unread = unread.subarray(consumed);
    offset -= consumed;
    return commands;
  };
}

import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { jest } from '@jest/globals';

const symlinkSync = jest.fn(fs.symlinkSync);
const existsSync = (path: string): boolean => !path.startsWith('/proc') && fs.existsSync(path);
jest.unstable_mockModule('node:fs', () => ({ ...fs, existsSync, symlinkSync }));
const { DirectorySockets, OWNER_SOCKET } = await import('./directory-sockets.js');

it('reaches a long path without /proc, even after its link was deleted, and leaves nothing behind', async () => {
  const dir = fs.mkdtempSync(join(tmpdir(), 'orchd-'.padEnd(120, 'x')));
  const links = () => symlinkSync.mock.calls.map(([, link]) => link).filter((link) => fs.existsSync(link));
  const [owner, client] = [new DirectorySockets(dir), new DirectorySockets(dir)];
  await owner.listen(OWNER_SOCKET, (socket) => socket.destroy());
  expect(fs.readdirSync(dir)).toEqual([OWNER_SOCKET]);
  fs.unlinkSync(links()[1]!);
  (await client.connect(OWNER_SOCKET)).destroy();
  owner.close();
  client.close();
  expect([...links(), ...fs.readdirSync(dir)]).toEqual([]);
  fs.rmdirSync(dir);
});

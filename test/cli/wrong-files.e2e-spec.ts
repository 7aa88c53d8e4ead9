// A large export is given where a small file belongs. The heap could hold the text, but not an array of its cells.
import { beforeAll, expect, it } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ServiceFixture } from '../harness/index.js';

const orchd = new ServiceFixture('file');
const nodeFlags = ['--max-old-space-size=160'];
let csv: string;

beforeAll(() => {
  csv = join(orchd.folder(), 'export.csv');
  writeFileSync(csv, Buffer.alloc(70 * 2 ** 20, 'id,ada,47\n'));
});

it.each([
  ['ORCHD_API_TOKEN_FILE', [], 'must list only tokens'],
  ['ORCHD_ENCRYPTION_KEYS_FILE', [], 'entry 1 must be 32 bytes'],
  ['ORCHD_API_TOKEN_FILE', ['jobs', 'list'], 'token'],
])('%s is rejected by orchd %j', async (variable, flags, message) => {
  const { url } = await orchd.shared('--api-token', 'not-a-word-of-any-language');
  const command = orchd.launchBare({ nodeFlags, flags, env: { [variable]: csv, ORCHD_URL: url } });
  expect(await command.exited).toMatchObject({ signal: null });
  expect(command.stderr).toMatch(new RegExp(`^orchd: .*${message}`));
});

it.each([[['-']], [['--children', '-']]])('enqueue mail %j stops reading an endless input', async (words) => {
  const wrapper = ['sh', '-c', 'yes id,ada,47 | "$0" "$@"'];
  const command = orchd.launchBare({ wrapper, nodeFlags, flags: ['enqueue', 'mail', ...words, '--url', (await orchd.shared()).url] });
  expect(await command.exited).toEqual({ code: 78, signal: null });
  expect(command.stderr).toContain('exceeds 64 MiB');
});

import { expect, it, jest } from '@jest/globals';
import { Logger } from '@nestjs/common';
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { OrchdApiModule } from 'orchd/api';
import { ServiceFixture } from '../harness/index.js';

const CLI = join(import.meta.dirname, '../../dist/service/main.js');
const orchd = new ServiceFixture();

it('a token that is the path of a file keeps working, with a warning that omits the path', async () => {
  const token = join(orchd.folder(), 'private-name');
  writeFileSync(token, 'the-token-of-an-operator');
  const service = await orchd.start({ env: { ORCHD_API_TOKEN: token } });
  const client = await promisify(execFile)(process.execPath, [CLI, 'queues'], { env: { ORCHD_URL: service.url, ORCHD_API_TOKEN: token } });
  await service.stop();
  for (const output of [service.stdout + service.stderr, client.stderr]) {
    expect(output.match(/is the path of a file.*/g)).toEqual([expect.stringContaining('set ORCHD_API_TOKEN_FILE')]);
    expect(output).not.toContain('private-name');
  }

  const warn = jest.spyOn(Logger.prototype, 'warn').mockReturnValue();
  OrchdApiModule.forRoot({ token });
  expect(warn.mock.calls).toEqual([[expect.stringMatching(/^[^/]+Pass the content of the file instead$/)]]);
});

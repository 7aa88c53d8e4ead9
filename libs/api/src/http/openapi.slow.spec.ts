import { expect, it } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { openApiDocument } from './openapi.js';

it('docs/openapi.json matches the controllers and DTOs', () => {
  const script = fileURLToPath(new URL('../../../../scripts/openapi.mjs', import.meta.url));
  const { status, stderr } = spawnSync(process.execPath, [script, '--check'], { encoding: 'utf8' });
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
}, 300_000);

it('no schema has the `default` keyword, which makes a field required in clients from openapi-typescript', () => {
  expect(JSON.stringify(openApiDocument().components.schemas)).not.toContain('"default":');
});

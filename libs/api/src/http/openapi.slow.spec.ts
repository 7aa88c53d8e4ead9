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

it('each deprecated route refers to a replacement that exists and is not deprecated', () => {
  const routes = Object.entries(openApiDocument().paths).flatMap(([path, methods]) =>
    Object.entries(methods as Record<string, { deprecated?: true; description?: string }>).map(([method, operation]) => ({
      name: `${method.toUpperCase()} ${path.replace('{action}', 'retry')}`,
      ...operation,
    })),
  );
  const current = routes.filter(({ deprecated }) => !deprecated).map(({ name }) => name);
  const replacements = routes
    .filter(({ deprecated }) => deprecated)
    .map(({ description = '' }) => /Use `(.+)` instead/.exec(description)?.[1]);
  expect(replacements).toHaveLength(5);
  expect(current).toEqual(expect.arrayContaining(replacements));
});

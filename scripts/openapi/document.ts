import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { JOB_CONTROLLERS, MONITORING_CONTROLLERS } from '../../libs/api/src/api.module.js';
import { describePaths } from './paths.js';
import { Schemas } from './schemas.js';
import { jobRequestSchemas, PROBE_PATHS, PROBE_SCHEMAS } from './service.js';
import { Sources } from './sources.js';

/** Generates the OpenAPI document of the service from the sources in the repository at `root`. */
export function generateDocument(root: string): object {
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string };
  const sources = new Sources(root);
  const schemas = new Schemas(sources);
  const paths = describePaths([...JOB_CONTROLLERS, ...MONITORING_CONTROLLERS], sources, schemas);
  schemas.of(sources.type('ErrorDto'));
  const general = schemas.components.JobRequest!;
  return {
    openapi: '3.0.0',
    info: {
      title: 'orchd',
      description: 'A durable job queue and scheduler.',
      version,
      license: { name: 'MIT', url: 'https://spdx.org/licenses/MIT.html' },
    },
    servers: [{ url: 'http://localhost:8080' }],
    // Postman uses only the first entry.
    security: [{ token: [] }, {}],
    paths: { ...paths, ...PROBE_PATHS },
    components: {
      securitySchemes: {
        token: { type: 'http', scheme: 'bearer', description: 'Required if the service was started with `--api-token`.' },
      },
      schemas: { ...schemas.components, ...jobRequestSchemas(general), ...PROBE_SCHEMAS },
    },
  };
}

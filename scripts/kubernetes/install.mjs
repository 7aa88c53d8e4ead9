// test/examples/deploy.e2e-spec.ts runs this before it loads the schemas.
import { ensureInstalled } from '../ensure.mjs';

await ensureInstalled(import.meta.dirname);

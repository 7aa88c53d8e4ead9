// Assembles the published package in dist/ from the compiled workspace: the service bundle and the modules.
// It also writes llms.txt. build.mjs deletes the previous output first.
import { writeLlmsIndex } from './package/llms.mjs';
import { convertModules } from './package/modules.mjs';
import { bundleService } from './package/service.mjs';

await Promise.all([bundleService(), convertModules()]);
writeLlmsIndex();

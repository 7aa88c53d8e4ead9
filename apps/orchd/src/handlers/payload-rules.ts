import { type Check, type PayloadRules, schemaCheck } from '@orchd/api';
import type { Settings } from '../config/settings.js';
import { CPU, CPU_PAYLOAD } from './cpu/cpu-payload.js';
import { checkHttpPayload, hostWarning, HTTP } from './http/http-payload.js';
import { SIMULATED, SIMULATED_PAYLOAD } from './simulated.handler.js';

const checkSimulated = schemaCheck(SIMULATED_PAYLOAD);

/** Validates the payloads of the built-in types. Other types are left to their handlers. */
export const BUILT_IN_PAYLOADS: PayloadRules = {
  checks: new Map<string, Check>([
    [SIMULATED, (payload = {}, problems, path) => checkSimulated(payload, problems, path)],
    [CPU, schemaCheck(CPU_PAYLOAD)],
    [HTTP, checkHttpPayload],
  ]),
  shortForm: { type: SIMULATED, fields: SIMULATED_PAYLOAD.properties },
};

/** A process without workers does not know which hosts the workers allow. */
export function payloadRules({ role, httpAllow }: Settings): PayloadRules {
  if (role === 'api') return BUILT_IN_PAYLOADS;
  return { ...BUILT_IN_PAYLOADS, scheduleWarning: (type, payload) => (type === HTTP ? hostWarning(payload, httpAllow) : undefined) };
}

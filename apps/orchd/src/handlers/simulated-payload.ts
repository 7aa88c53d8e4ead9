/** The built-in job type that the short form of a request creates. */
export const SIMULATED = 'simulated';

export interface SimulatedPayload {
  readonly work_ms?: number;
  readonly fail_prob?: number;
  readonly hang_prob?: number;
}

const PROBABILITY = { type: 'number', minimum: 0, maximum: 1, default: 0 };

export const SIMULATED_PAYLOAD = {
  type: 'object',
  additionalProperties: false,
  properties: {
    work_ms: { type: 'number', minimum: 0, maximum: 86_400_000, default: 0 },
    fail_prob: PROBABILITY,
    hang_prob: PROBABILITY,
  },
};

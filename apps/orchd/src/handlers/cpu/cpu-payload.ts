export const CPU = 'cpu';

/** This many rounds keep one core busy for a few minutes. */
export const MAX_ROUNDS = 1_000_000_000;

export interface CpuPayload {
  /** The length of the chain. The first round hashes the seed, and each further round hashes the previous digest. */
  readonly rounds: number;
  /** The first input, encoded as UTF-8. Default: the empty string. */
  readonly seed?: string;
}

export const CPU_PAYLOAD = {
  type: 'object',
  required: ['rounds'],
  additionalProperties: false,
  properties: {
    rounds: { type: 'integer', minimum: 1, maximum: MAX_ROUNDS },
    seed: { type: 'string', maxLength: 1024 },
  },
};

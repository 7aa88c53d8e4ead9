export interface Answer {
  readonly status: number;
  readonly retryAfter: string | undefined;
  readonly body: string;
}

/** Returns the code of an error response, or an empty string if it has none. */
export function errorCode(body: string): string {
  const code = readObject(body)?.code;
  return typeof code === 'string' ? code : '';
}

/** Parses a JSON object. Returns undefined for other values and for invalid JSON. */
export function readObject(text: string): Record<string, unknown> | undefined {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : undefined;
  } catch {
    return undefined;
  }
}

/** An error response that a retry would not change. It stops the run. */
export interface Refusal {
  readonly status: number;
  readonly code: string;
  readonly detail: string;
}

const DETAIL_LENGTH = 300;

export function describeRefusal({ status, body }: Answer): Refusal {
  const message = readObject(body)?.message;
  return { status, code: errorCode(body), detail: typeof message === 'string' ? message : body.slice(0, DETAIL_LENGTH) };
}

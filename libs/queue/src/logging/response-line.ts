import { maskText } from './credentials.js';

/** Matches the line that holds the response of a Nest exception in a job's error. */
const RESPONSE_LINES = /\nResponse: ([{[][^\n]*)/g;
/** A `code` that is a sentence or an address may be about a person. */
const CODE = /^[\w.:/-]{1,64}$/;

/** Prepares a message for log output or a trace, which encryption does not cover and which more people can read than the job. */
export function loggable(text: string): string {
  return maskText(withoutResponses(text));
}

/** Reduces each response in a message to its `code`, because a response can contain personal data. */
export function withoutResponses(text: string): string {
  return text.replace(RESPONSE_LINES, (_line, json: string) => {
    const code = codeOf(json);
    return code === undefined ? '' : `\nResponse: ${JSON.stringify({ code })}`;
  });
}

function codeOf(json: string): string | number | undefined {
  try {
    const { code } = JSON.parse(json) as { code?: unknown };
    return typeof code === 'number' || (typeof code === 'string' && CODE.test(code)) ? code : undefined;
  } catch {
    // A long response has lost its middle.
    return undefined;
  }
}

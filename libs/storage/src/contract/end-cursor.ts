/** Where a list in the order `ended` goes on: behind this job, or, if that has left its state, with those that ended before it. */
export interface EndCursor {
  /** A whole number that rises with the instants at which jobs end; each storage has its own scale. */
  readonly position: number;
  readonly id: string;
}

export const END_CURSOR_PATTERN = /^-?[0-9]{1,16}:[A-Za-z0-9_.:-]{1,128}$/;

export function endCursorText({ position, id }: EndCursor): string {
  return `${position}:${id}`;
}

export function readEndCursor(text: string): EndCursor {
  const colon = text.indexOf(':');
  return { position: Number(text.slice(0, colon)), id: text.slice(colon + 1) };
}

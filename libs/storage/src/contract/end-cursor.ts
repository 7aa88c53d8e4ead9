/** The cursor of a list in the order `ended`. The list continues after this job or, if the job is gone, with those that finished earlier. */
export interface EndCursor {
  /** An integer that increases with the time at which a job finished. Each storage has its own scale. */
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

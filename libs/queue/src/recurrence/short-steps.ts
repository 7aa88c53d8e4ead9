/** The largest value of each field, from the second to the weekday. */
const FIELD_MAXIMA = ['59', '59', '23', '31', '12', '6'];
const LAST_NAMES: Readonly<Record<number, string>> = { 4: 'DEC', 5: 'SAT' };
const DAY_FIELD = 3;
/** Matches the start of a step that has no end, such as the 5 in `5/15`. */
const STEP_START = /(?<=^\+?|,)(\d+|[a-z]{3})(?=\/)/gi;

/** Gives each step such as `5/15` an explicit range, which croner requires. The rest of the expression is unchanged. */
export function expandShortSteps(cron: string): string {
  const count = cron.trim().split(/\s+/).length;
  if (count !== 5 && count !== 6) return cron;
  let position = FIELD_MAXIMA.length - count;
  return cron.replace(/\S+/g, (field) => expandField(field, position++));
}

function expandField(field: string, position: number): string {
  return field.replace(STEP_START, (start) => {
    // Days and months start at 1, and in crontab a leading star changes how the two day fields combine.
    if (Number(start) === 0 && position < DAY_FIELD) return '*';
    const lastName = /\d/.test(start) ? undefined : LAST_NAMES[position];
    return `${start}-${lastName ?? FIELD_MAXIMA[position]}`;
  });
}

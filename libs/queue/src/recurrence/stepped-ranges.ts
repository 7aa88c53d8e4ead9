const MONTHS = ['', 'JAN', 'FEB', 'MAR', 'APR', 'MAY', 'JUN', 'JUL', 'AUG', 'SEP', 'OCT', 'NOV', 'DEC'];
const WEEKDAYS = ['SUN', 'MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT'];

/**
 * Shortens each range to the last value that its step reaches, so `1-60/5` becomes `1-56/5`. Stored schedules can have a range that
 * exceeds its field, which croner rejects since 11.2.
 */
export function trimSteppedRanges(cron: string): string {
  return cron.replace(/\b(\d+|[A-Z]{3})-(\d+)\/(\d+)/gi, (range, start: string, end: string, step: string) => {
    const name = start.toUpperCase();
    const first = /\d/.test(start) ? Number(start) : Math.max(MONTHS.indexOf(name), WEEKDAYS.indexOf(name));
    const unreached = (Number(end) - first) % Number(step);
    return unreached > 0 ? `${start}-${Number(end) - unreached}/${step}` : range;
  });
}

// What the explanations of waits have to know about the jobs that the service runs itself.

/** The type of a notice for `--notify-url`. Its worker is not in the process list. */
export const NOTICE = 'orchd.notice';

/** The last line in the log of an `http` run that waits for its schedule. */
export const SCHEDULE_PAUSED = 'its schedule is paused, so the request is not repeated until it is resumed';

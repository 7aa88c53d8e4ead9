/** Options that people write from habit, mostly those of BullMQ and pg-boss. They are not accepted, because their meanings differ. */
const COUNTERPARTS = new Map([
  ['delay', 'delayMs in a job request'],
  ['attempts', 'maxAttempts'],
  ['retryLimit', 'maxAttempts, which also counts the first attempt'],
  ['jobId', 'id in a job request'],
  ['singletonKey', 'unique or group in a job request'],
  ['concurrency', 'workers, which is set per queue'],
  ['connection', 'redisUrl or postgresUrl, together with storage'],
  ['logger', 'log'],
]);

/** Returns a sentence to append to the message about an unknown option, or an empty string. */
export function counterpartOf(option: string): string {
  return COUNTERPARTS.has(option) ? `. orchd's counterpart is ${COUNTERPARTS.get(option)}` : '';
}

/** Options that people write from habit, mostly those of BullMQ and pg-boss. They are not accepted, because their meanings differ. */
const COUNTERPARTS = new Map([
  ['delay', 'delayMs in a job request'],
  ['startAfter', 'delayMs or runAt in a job request'],
  ['attempts', 'maxAttempts'],
  ['retryLimit', 'maxAttempts, which also counts the first attempt'],
  ['retryDelay', 'backoff'],
  ['expireInSeconds', 'timeoutMs'],
  ['removeOnComplete', 'removeOnDone'],
  ['removeOnFail', 'removeOnDead'],
  ['jobId', 'id in a job request'],
  ['singletonKey', 'unique or group in a job request'],
  ['concurrency', 'workers, which is set per queue in createQueue or QueueModule.forFeature'],
  ['limiter', 'rate, which is set per queue'],
  ['connection', 'redisUrl or postgresUrl, together with storage'],
  ['logger', 'log'],
]);

/**
 * Returns a sentence to append to the message about an unknown option, or an empty string.
 *
 * @param jsonFields the fields of an HTTP request. The advice is then in snake case, and is left out unless it starts with one of them.
 */
export function counterpartOf(option: string, jsonFields?: ReadonlyMap<string, unknown>): string {
  let advice = COUNTERPARTS.get(option);
  if (advice && jsonFields) {
    advice = advice.replace(/ in .*/, '').replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
    if (!jsonFields.has(advice.split(/\W/)[0]!)) return '';
  }
  return advice ? `. orchd's counterpart is ${advice}` : '';
}

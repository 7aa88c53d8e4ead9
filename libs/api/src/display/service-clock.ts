/** Holds the service's time in epoch milliseconds. The `Date` header cannot, because a proxy such as nginx replaces it with its own time. */
export const TIME_HEADER = 'orchd-time';

/** Estimates the service's time for a client. Every timestamp in a response comes from that clock, and the client's own can be wrong. */
export class ServiceClock {
  #offsetMs = 0;

  constructor(private readonly localMs: () => number = () => Date.now()) {}

  now(): number {
    return this.localMs() + this.#offsetMs;
  }

  /** Sends a request, and corrects the clock by only as much as the response proves it wrong. A correct clock therefore stays exact. */
  async observe(send: () => Promise<Response>): Promise<Response> {
    const sentAt = this.localMs();
    const response = await send();
    const time = Number.parseInt(response.headers.get(TIME_HEADER) ?? '', 10);
    // A response from a proxy's cache has the time of an earlier request.
    if (Number.isNaN(time) || Number(response.headers.get('age')) > 0) return response;
    const [least, most] = [time - this.localMs(), time - sentAt];
    this.#offsetMs = Math.min(Math.max(this.#offsetMs, least), most);
    return response;
  }
}

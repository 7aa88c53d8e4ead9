/** The `Date` header has whole seconds, and a server can reuse it for another second. */
const PRECISION_MS = 2000;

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
    const date = Date.parse(response.headers.get('date') ?? '');
    // A response from a proxy's cache has the date of an earlier request.
    if (Number.isNaN(date) || Number(response.headers.get('age')) > 0) return response;
    const [least, most] = [date - this.localMs(), date + PRECISION_MS - sentAt];
    this.#offsetMs = Math.min(Math.max(this.#offsetMs, least), most);
    return response;
  }
}

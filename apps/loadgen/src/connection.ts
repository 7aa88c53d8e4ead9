import { Client, type Dispatcher } from 'undici';
import type { Answer } from './answer.js';
import type { Target } from './options.js';
import { sharedLookup } from './shared-lookup.js';

export interface Request {
  readonly method: 'GET' | 'POST';
  /** The path after the target's prefix, for example `/jobs`. */
  readonly path: string;
  readonly headers: string[] | null;
  readonly body: Buffer | null;
  /** The longest wait for the response headers, and between two chunks of the body. */
  readonly timeoutMs: number;
}

const CONNECT_TIMEOUT_MS = 5_000;

/**
 * A keep-alive connection to one target that sends one request at a time. If it is lost, the next request reconnects.
 *
 * It uses undici's `dispatch` instead of `request` to avoid a stream per response, because loadgen shares the CPU with the server that it
 * measures.
 */
export class Connection {
  private readonly client: Client;
  private readonly authorization: readonly string[];

  constructor(private readonly target: Target) {
    this.authorization = target.token === undefined ? [] : ['authorization', `Bearer ${target.token}`];
    this.client = new Client(target.origin, { pipelining: 1, connectTimeout: CONNECT_TIMEOUT_MS, connect: { lookup: sharedLookup } });
  }

  /**
   * Resolves with the complete response, whatever its status. Rejects if the connection fails, times out or is destroyed. In that case the
   * server may or may not have processed the request.
   */
  send(request: Request): Promise<Answer> {
    return new Promise((resolve, reject) => {
      this.client.dispatch(
        {
          method: request.method,
          path: this.target.prefix + request.path,
          headers: this.authorization.concat(request.headers ?? []),
          body: request.body,
          headersTimeout: request.timeoutMs,
          bodyTimeout: request.timeoutMs,
        },
        new Exchange(resolve, reject),
      );
    });
  }

  /** Closes the connection immediately. A request in flight is rejected. */
  destroy(): void {
    // The error can be ignored, because a request in flight reports it through its own rejection.
    this.client.destroy().catch(() => undefined);
  }
}

class Exchange implements Dispatcher.DispatchHandler {
  private status = 0;
  private retryAfter: string | undefined;
  private chunks: Buffer[] = [];

  constructor(
    private readonly resolve: (answer: Answer) => void,
    private readonly reject: (error: Error) => void,
  ) {}

  onRequestStart(): void {
    this.chunks = [];
  }

  onResponseStart(
    _controller: Dispatcher.DispatchController,
    status: number,
    headers: Record<string, string | string[] | undefined>,
  ): void {
    this.status = status;
    const retryAfter = headers['retry-after'];
    this.retryAfter = typeof retryAfter === 'string' ? retryAfter : undefined;
  }

  onResponseData(_controller: Dispatcher.DispatchController, chunk: Buffer): void {
    this.chunks.push(chunk);
  }

  onResponseEnd(): void {
    const [first] = this.chunks;
    const whole = this.chunks.length === 1 && first ? first : Buffer.concat(this.chunks);
    this.resolve({ status: this.status, retryAfter: this.retryAfter, body: whole.toString('utf8') });
  }

  onResponseError(_controller: Dispatcher.DispatchController, error: Error): void {
    this.reject(error);
  }
}

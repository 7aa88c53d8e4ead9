import { randomUUID } from 'node:crypto';
import { InvalidArgumentError, type StorageCapabilities, type StorageHealth } from '../../contract/index.js';
import { sleep } from '../../runtime/real-time.js';
import { LOCAL_CAPABILITIES } from '../../in-process/journal.js';
import { DEFAULT_OUTAGE_WAIT_MS } from '../../settings/storage.settings.js';
import type { Connection } from '../../remote-protocol/connection.js';
import { ForwardingAdapter } from '../../remote-protocol/forwarding-adapter.js';
import type { CallName } from '../../remote-protocol/protocol.js';
import { StorageClient } from '../../remote-protocol/storage-client.js';
import { dial, NoRouteError, RejectedError, type Target } from './dial.js';
import { streamUrl } from './stream-url.js';

export interface RemoteStorageOptions {
  /** The address of an orchd service, such as `http://orchd:8080`. It can have a path if a proxy serves the service there. */
  readonly url: string;
  /** One of the service's API tokens. */
  readonly token?: string;
  /** Returns the certificate authorities to trust instead of Node's, in PEM. It is called for each new connection. */
  readonly ca?: () => string;
  /** Calls wait for the service until an outage has lasted this long, and then fail immediately. Default: 15,000. */
  readonly outageWaitMs?: number;
  /** Called when the connection is lost, and when it is restored. */
  readonly warn?: (message: string, details: object) => void;
}

const MAX_PAUSE_MS = 250;

/**
 * Uses an orchd service as the storage. It has the capabilities of the service's storage, except for transactions, and they are known once it
 * is open. `open` waits for the service, but rejects with `storage_unavailable` if the token or the certificate is rejected, or if
 * the URL responds with 404 for `outageWaitMs`. A call that the token's scopes do not allow rejects with `forbidden`.
 */
export class RemoteStorageAdapter extends ForwardingAdapter {
  capabilities = capabilitiesOf({ kind: 'wal', durability: 'unknown', persistent: true, ...LOCAL_CAPABILITIES });
  readonly #target: Target;
  readonly #options: RemoteStorageOptions;
  #client: StorageClient | null = null;
  #waitReason: string | null = null;
  #isChecking = false;
  #stopOpening: AbortController | undefined;

  /** Throws `invalid_argument` for an invalid URL or token. */
  constructor(options: RemoteStorageOptions) {
    super();
    const { url, token, ca } = options;
    this.#options = options;
    this.#target = { url: streamUrl(url), token, ca };
    if (token && /[^!-~]/.test(token)) throw new InvalidArgumentError('ORCHD_REMOTE_TOKEN', 'must be printable ASCII without whitespace');
    if (ca && this.#target.url.protocol !== 'https:') {
      throw new InvalidArgumentError('ORCHD_REMOTE_URL', 'must start with https:// when certificates are configured');
    }
  }

  health(): StorageHealth {
    return this.lifecycle === 'open' ? this.#client!.health() : this.healthWhileNotOpen(this.#waitReason);
  }

  override checkHealth(): Promise<StorageHealth> {
    // An idle service does not watch its own server. This read makes it notice an outage, which its next health notice reports.
    if (this.health().writable && !this.#isChecking) {
      this.#isChecking = true;
      void Promise.allSettled([this.wallTime()]).then(() => (this.#isChecking = false));
    }
    return super.checkHealth();
  }

  override close(): Promise<void> {
    this.#stopOpening?.abort();
    return super.close();
  }

  protected override async doOpen(): Promise<void> {
    const { outageWaitMs = DEFAULT_OUTAGE_WAIT_MS, warn } = this.#options;
    const details = { url: this.#target.url.href };
    this.#client = new StorageClient(await this.#firstConnection(outageWaitMs), {
      id: randomUUID(),
      connect: (signal) => this.#connect(signal),
      capabilities: () => this.capabilities,
      emit: (event) => this.emit(event),
      onConnection: (lost) =>
        warn?.(lost ? `lost the connection to the service: ${lost.message}` : 'connected to the service again', details),
      outageWaitMs,
      maxPauseMs: MAX_PAUSE_MS,
    });
  }

  protected override doClose(): Promise<void> {
    return this.#client!.close();
  }

  protected override forward(name: CallName, args: readonly unknown[]): Promise<unknown> {
    return this.#client!.call(name, args);
  }

  async #firstConnection(noRouteWaitMs: number): Promise<Connection> {
    this.#waitReason = null;
    this.#stopOpening = new AbortController();
    let noRouteSinceMs: number | undefined;
    for (;;) {
      try {
        return await this.#connect(this.#stopOpening.signal);
      } catch (error) {
        const nowMs = performance.now();
        noRouteSinceMs = error instanceof NoRouteError ? (noRouteSinceMs ?? nowMs) : undefined;
        const isFinal = noRouteSinceMs === undefined ? error instanceof RejectedError : nowMs - noRouteSinceMs >= noRouteWaitMs;
        if (isFinal || this.isClosing) throw error;
        if (this.#waitReason === null) this.#options.warn?.(`${(error as Error).message}; waiting for the service`, {});
        this.#waitReason = (error as Error).message;
      }
      await sleep(MAX_PAUSE_MS);
    }
  }

  async #connect(signal: AbortSignal): Promise<Connection> {
    const connection = await dial(this.#target, signal);
    this.capabilities = capabilitiesOf(connection.hello.capabilities);
    return connection;
  }
}

function capabilitiesOf(server: StorageCapabilities): StorageCapabilities {
  // All processes of an unshared storage are connected to the same server, so they all get its broadcasts.
  const broadcasts = server.broadcasts === true || !server.shared;
  const { pipelinesClaims: _, exports: _exports, ...inherited } = server;
  return { ...inherited, kind: 'remote', shared: true, leasesExpire: true, transactions: false, maintained: true, broadcasts };
}

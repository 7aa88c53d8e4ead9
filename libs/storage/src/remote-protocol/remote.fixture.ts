import { RemoteStorageAdapter } from '../adapters/remote/index.js';
import type { StorageAdapter } from '../contract/index.js';
import type { StorageFixture } from '../testing/index.js';
import { ServedStorage } from './served-storage.fixture.js';

/** Reaches the storage of another fixture through a server and TCP. A crash kills the server and crashes that storage. */
export class RemoteFixture implements StorageFixture {
  adapter!: StorageAdapter;
  readonly #served = new ServedStorage();
  #clients: StorageAdapter[] = [];

  private constructor(private readonly behind: StorageFixture) {}

  static async create(behind: StorageFixture): Promise<RemoteFixture> {
    const fixture = new RemoteFixture(behind);
    await behind.adapter.open();
    // A client knows its capabilities once it has been opened.
    fixture.adapter = await fixture.#serve(behind.adapter);
    await fixture.adapter.close();
    return fixture;
  }

  async advance(ms: number): Promise<void> {
    // A round trip ensures that earlier calls have reached the server.
    await Promise.allSettled(this.#clients.map((client) => client.counts()));
    await this.behind.advance(ms);
  }

  async reopen(): Promise<StorageAdapter> {
    await this.#closeClients();
    await this.#served.stop();
    return this.#serve(await this.behind.reopen!());
  }

  async crash(): Promise<StorageAdapter> {
    this.#served.kill();
    const [storage] = await Promise.all([this.behind.crash!(), this.#closeClients()]);
    return this.#serve(storage);
  }

  async second(): Promise<StorageAdapter> {
    const client = new RemoteStorageAdapter({ url: this.#served.url });
    this.#clients.push(client);
    await client.open();
    return client;
  }

  async dispose(): Promise<void> {
    await this.#closeClients();
    await this.#served.dispose();
    await this.behind.dispose();
  }

  async #serve(storage: StorageAdapter): Promise<StorageAdapter> {
    await this.#served.serve(storage);
    return this.second();
  }

  async #closeClients(): Promise<void> {
    await Promise.all(this.#clients.splice(0).map((client) => client.close()));
  }
}

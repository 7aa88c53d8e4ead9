import { StorageAdapter, type StorageHealth } from '../contract/index.js';
import { CALLS, type CallName } from './protocol.js';

/** An adapter that passes every call of the contract to another storage, which validates it. It has no `do...` methods for the calls. */
export abstract class ForwardingAdapter extends StorageAdapter {
  declare protected doEnqueue: never;
  declare protected doClaim: never;
  declare protected doExtend: never;
  declare protected doAck: never;
  declare protected doNack: never;
  declare protected doRelease: never;
  declare protected doRequeue: never;
  declare protected doReap: never;
  declare protected doGet: never;
  declare protected doList: never;
  declare protected doCounts: never;
  declare protected doQueues: never;
  declare protected doPause: never;
  declare protected doCancel: never;
  declare protected doRedrive: never;
  declare protected doForget: never;
  declare protected doPrune: never;

  static {
    for (const name of Object.keys(CALLS) as CallName[]) {
      const value = function (this: ForwardingAdapter, ...args: unknown[]): Promise<unknown> {
        return this.call(() => this.forward(name, args));
      };
      Object.defineProperty(this.prototype, name, { value, writable: true, configurable: true });
    }
  }

  protected abstract forward(name: CallName, args: readonly unknown[]): Promise<unknown>;

  protected healthWhileNotOpen(reason: string | null): StorageHealth {
    const state = this.lifecycle;
    const known = state === 'opening' ? reason : null;
    return { state, writable: false, reason: known ?? `the storage is ${state}`, replay: null, figures: {} };
  }
}

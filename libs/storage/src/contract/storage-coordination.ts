import { checkScheduleChange, checkScheduleQuery } from './checks/arguments.js';
import { ownString } from '../runtime/own-string.js';
import { checkBroadcast, checkKind, checkRecordChange, checkRecordQuery } from './shared-records.js';
import type { BroadcastListener, RecordChange, RecordQuery, SharedRecord } from './shared-records.js';
import { StorageBackend } from './storage-backend.js';
import type { ScheduleChange, ScheduleQuery, ScheduleRecord } from './storage-types.js';

/** The methods of {@link StorageAdapter} that do not concern single jobs: the clock, schedules, shared records and broadcasts. */
export abstract class StorageCoordination extends StorageBackend {
  /** Returns the time on the clock that sets the `createdAt` of jobs, in epoch milliseconds. */
  wallTime(): Promise<number> {
    return this.call(() => this.doWallTime());
  }

  /** Override this if timestamps do not come from the clock of this process. */
  protected doWallTime(): Promise<number> {
    return Promise.resolve(Date.now());
  }

  /** Returns stored schedules. They are sorted by name if the query has a `limit`. Like `get`, it returns only durable state. */
  schedules(query: ScheduleQuery = {}): Promise<ScheduleRecord[]> {
    return this.call(async () => {
      checkScheduleQuery(query);
      const records = await this.doSchedules(query);
      const { after = '', limit } = query;
      if (this.capabilities.manySchedules || (after === '' && limit === undefined)) return records;
      const following = records.filter(({ name }) => name > after);
      return following.sort((a, b) => (a.name < b.name ? -1 : 1)).slice(0, limit);
    });
  }

  /**
   * Changes a schedule with an atomic compare-and-set. Resolves with true when the change is durable, or with false if the stored value is not
   * the `expected` one. Rejects with `invalid_argument` if the adapter lacks the `schedules` capability, and beyond 1,000,000 schedules, or
   * 10,000 without the `manySchedules` capability.
   */
  changeSchedule(change: ScheduleChange): Promise<boolean> {
    return this.call(() => {
      checkScheduleChange(this.capabilities, change);
      return this.doChangeSchedule({ ...change, name: ownString(change.name) });
    });
  }

  /**
   * Returns a page of the shared records of one kind, sorted by name (R32). Without the `records` capability, an adapter keeps its records in
   * memory, and other processes do not see them.
   */
  listRecords(kind: string, query: RecordQuery = {}): Promise<SharedRecord[]> {
    return this.call(() => this.doListRecords(checkKind('kind', kind), checkRecordQuery(query)));
  }

  /** Writes or deletes a shared record atomically. Resolves with false if the stored text is not the `expected` one (R32). */
  changeRecord(change: RecordChange): Promise<boolean> {
    return this.call(() => {
      checkRecordChange(change);
      return this.doChangeRecord({ ...change, name: ownString(change.name) });
    });
  }

  /**
   * Sends a message of at most 7,000 bytes to the listeners of a channel in all processes, including this one (R33). Messages are not stored
   * and can be lost. Without the `broadcasts` capability, they reach only the listeners of this adapter.
   *
   * @param channel 1 to 32 lowercase letters or hyphens
   */
  broadcast(channel: string, text: string): Promise<void> {
    return this.call(() => {
      checkBroadcast(channel, text);
      return this.doBroadcast(channel, text);
    });
  }

  /**
   * Listens to a channel until the storage is closed. Resolves once later messages will arrive, with a function that stops listening. While
   * `health().missesBroadcasts` is true, messages of other processes do not arrive, and the listener should poll the stored state instead.
   */
  onBroadcast(channel: string, listener: BroadcastListener): Promise<() => void> {
    return this.call(() => this.doOnBroadcast(checkKind('channel', channel), listener));
  }
}

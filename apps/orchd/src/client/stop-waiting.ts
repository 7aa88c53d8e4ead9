// The part of `jobs run` that depends on the waits of a job. A token that may not read the timeline gets no explanations.
import type { JobDto, TimelineDto, TimelineEntryDto } from '@orchd/api';
import { maskText, pendingWaits, stopWaitingText } from '@orchd/api/display';
import { report } from '../cli/output.js';
import { plain } from '../cli/text.js';
import { pathOf, type Query, type ServiceClient } from './service-client.js';

const NO_TIMEOUT = 'A wait for a signal without a timeout continues until the signal is sent.';

/** Stops the wait with the earliest deadline. The request specifies that wait, so that it also applies while the job is due for a poll. */
export async function stopWaiting(service: ServiceClient, path: string, seen: Query): Promise<JobDto> {
  const { wait, consequence } = await planStop(service, path);
  const job = await service.post<JobDto>(`${path}/run`, { ...seen, wait: wait?.wait_id });
  if (consequence) report(plain(`${job.id}: ${consequence}`));
  return job;
}

/** Explains why `run` did not start a job. */
export async function stillWaitingText(service: ServiceClient, id: string, waitsFor: NonNullable<JobDto['waits_for']>): Promise<string> {
  if (waitsFor === 'group') return 'is due, but must wait for a slot in its group';
  const state = waitsFor === 'children' ? 'waits for its children' : 'waits for a signal';
  const { consequence = 'The wait with the earliest deadline finishes now.' } = await planStop(service, pathOf('jobs', id));
  return plain(`${state}. ${consequence === NO_TIMEOUT ? '' : 'With --stop-waiting: '}${consequence}`);
}

async function planStop(service: ServiceClient, path: string): Promise<{ wait?: TimelineEntryDto; consequence?: string }> {
  const { entries } = await service.get<TimelineDto>(`${path}/timeline`).catch(() => ({ entries: [] }));
  const waits = pendingWaits(entries);
  const wait = waits.find(({ kind, stoppable }) => stoppable && kind !== 'step' && kind !== 'delayed');
  if (wait) return { wait, consequence: maskText(stopWaitingText(wait, entries)) };
  return waits.length > 0 && waits.every(({ kind, until }) => kind === 'signal' && until === undefined) ? { consequence: NO_TIMEOUT } : {};
}

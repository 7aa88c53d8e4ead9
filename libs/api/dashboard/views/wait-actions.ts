import type { JobDto, TimelineEntryDto } from '@orchd/api';
import { asSeen, pendingWaits, stopWaitingText } from '@orchd/api/display';
import { askToStopWaiting } from '../components/dialog.js';
import { actionButton, button, html, nothing, toast, type Content, type Perform } from '../components/elements.js';
import { openForm } from '../components/form.js';
import { jobName } from '../components/format.js';
import { call, newIdempotencyKey, pathOf, type Query } from '../data/api.js';
import type { OpenJob, PageData } from '../data/page-data.js';
import { parseJson } from '../data/parse-json.js';
import { reportOne } from './job-actions.js';

/** The buttons that answer or stop a wait. Nothing can stop the wait for a worker or a group. */
export function waitActions(job: OpenJob, wait: TimelineEntryDto, { access }: PageData, perform: Perform): Content {
  const seen = conditionOf(job, wait);
  if (seen === undefined) return nothing;
  const { kind, signal, stoppable } = wait;
  // A sleep that is stopped next to other waits can win a race.
  const asks = kind === 'children' || kind === 'signal' || (kind === 'sleep' && pendingWaits(job.timeline).length > 1);
  const stop = async () => {
    if (asks && !(await askToStopWaiting(job, stopWaitingText(wait, job.timeline)))) return;
    reportOne('run', await call<JobDto>('POST', `${pathOf('jobs', job.id)}/run`, seen));
  };
  const stopButton = stoppable ? actionButton(asks ? 'Stop waiting…' : 'Run now', () => perform(stop)) : nothing;
  if (signal === undefined) return stopButton;
  const sendButton = access.scopes.includes('enqueue')
    ? button('Send signal…', () => perform(() => sendSignal(job, signal, seen)), 'main')
    : html`<small>Sending the signal requires the scope <code>enqueue</code>.</small>`;
  return html`${sendButton} ${stopButton}`;
}

/** Returns the parameters with which the service rejects an action once the wait has finished, or undefined if no action is possible. */
function conditionOf(job: JobDto, { kind, name, wait_id: wait }: TimelineEntryDto): Query | undefined {
  if (name !== undefined && kind !== 'step') return wait === undefined ? undefined : { wait };
  // The job may have been read just before the wait started. The service would reject an action that is based on that state.
  return job.state === 'delayed' ? asSeen('run', job) : undefined;
}

function sendSignal(job: JobDto, name: string, seen: Query): Promise<void> {
  const headers = newIdempotencyKey();
  return openForm({
    title: `Send the signal ${name} to ${jobName(job)}`,
    text: 'If the signal has a schema, the job skips a value that does not match it. A signal cannot be taken back.',
    fields: [{ name: 'value', label: 'Value', value: '', rows: 4, hint: 'JSON, or empty for no value' }],
    submitLabel: 'Send signal',
    async submit({ value }) {
      const path = `${pathOf('jobs', job.id)}/signals/${encodeURIComponent(name)}`;
      await call('POST', path, seen, value === '' ? undefined : parseJson('value', value), headers);
      toast(`Stored the signal ${name}. The job validates its value, and the timeline shows whether it was taken.`);
    },
  });
}

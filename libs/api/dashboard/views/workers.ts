import type { ListedJobDto, ProcessDto } from '@orchd/api';
import { keysText } from '@orchd/api/display';
import { repeat } from 'lit-html/directives/repeat.js';
import { linkTo } from '../data/address.js';
import { call, pathOf } from '../data/api.js';
import {
  actionButton,
  bar,
  heading,
  html,
  mark,
  nothing,
  screenReaderText,
  tableHead,
  toast,
  type Content,
  type Perform,
  type TemplateResult,
} from '../components/elements.js';
import { isStranded, processCount, strandedNote } from '@orchd/api/problems';
import { bytes, count, duration, fromNow, jobs, shortId } from '../components/format.js';
import { actOnOne } from './job-actions.js';
import type { PageData } from '../data/page-data.js';

const MAX_QUEUES = 6;

/** Shows the processes, and the running jobs by queue, longest-running first. */
export function workers(data: PageData, perform: Perform): TemplateResult {
  return html`<div class="page list slim">${processSection(data, perform)} ${runningSection(data, perform)}</div>`;
}

function processSection(data: PageData, perform: Perform): TemplateResult {
  const { processes } = data;
  if (processes === null) return html`<h1>The list of processes is unavailable</h1>`;
  const alive = processes.filter(({ state }) => state === 'alive').length;
  const title = alive === processes.length ? processCount(alive) : `${count(alive)} of ${processCount(processes.length)}`;
  if (processes.length === 0)
    return html`<section>
      <h1>No process with workers is listed</h1>
      <p>A process appears here when its workers start.</p>
    </section>`;
  return html`<section>
    <div class="head"><h1>${title} ${alive === 1 ? 'is' : 'are'} claiming jobs</h1></div>
    <table class="cards" aria-label="Processes">
      ${tableHead({ Process: '', State: '', 'Workers by queue': '', Running: 'n', Memory: 'n', 'Last heartbeat': 'n' }, 'Action')}
      <tbody>
        ${repeat(
          processes,
          ({ id }) => id,
          (process) => processRow(process, data, perform),
        )}
      </tbody>
    </table>
  </section>`;
}

function processRow(process: ProcessDto, { now, settings, active, stats, processes }: PageData, perform: Perform): TemplateResult {
  const { id, host, pid, version, state, queues, memory_bytes: memory } = process;
  const workersOf = (queue: string, own: number) => settings?.find((one) => one.queue === queue)?.override?.workers ?? own;
  const served = queues.slice(0, MAX_QUEUES).map(({ queue, workers: own }) => `${queue}\u00a0${count(workersOf(queue, own))}`);
  const isMissing = state === 'missing';
  // The stored jobs are more recent than the last heartbeat, but only the first 1,000 of them are loaded.
  const held =
    stats && stats.active > active.length && !isMissing && !process.unreadable
      ? process.busy
      : active.filter(({ owner }) => owner === id).length;
  const origin = pid === null ? 'remote worker' : `${host}, pid ${pid}, version ${version}`;
  const details = process.unreadable ? 'Its heartbeat cannot be decrypted' : `${origin}, started ${fromNow(process.started_at, now)}`;
  const showsKeys = processes?.some((one) => one.encryption_key_ids);
  return html`<tr>
    <th scope="row" class="wrap">
      <b><bdi>${id}</bdi></b
      ><br /><small>${details}</small>${showsKeys ? html`<br /><small>Encryption: ${keysText(process)}</small>` : nothing}
    </th>
    <td data-label="State">${processMark(process)}</td>
    <td data-label="Workers" class="wrap">
      ${served.join(', ')}${queues.length > MAX_QUEUES ? ` and ${queues.length - MAX_QUEUES} more` : ''}
    </td>
    <td data-label="Running" class="n">${isMissing ? (held > 0 ? mark('dead', `holds ${count(held)}`) : '–') : count(held)}</td>
    <td data-label="Memory" class="n">${memory === null || isMissing ? '–' : bytes(memory)}</td>
    <td data-label="Last heartbeat" class="n">${fromNow(Math.min(process.last_heartbeat_at, now), now)}</td>
    <td class="act">${processButton(process, perform)}</td>
  </tr>`;
}

function processMark({ state, stopped }: ProcessDto): TemplateResult {
  if (state === 'missing') return mark('dead', 'Missing');
  if (stopped) return mark('paused', 'Stopped');
  return state === 'alive' ? mark('done', 'Alive') : mark('waiting', 'Shutting down');
}

function processButton({ id, state, stopped, unreadable }: ProcessDto, perform: Perform): Content {
  const path = pathOf('processes', id);
  const setStopped = (stop: boolean) =>
    perform(async () => {
      await call('POST', `${path}/${stop ? 'stop' : 'resume'}`);
      toast(stop ? `${id} claims no more jobs. Its running jobs will finish.` : `${id} claims jobs again`, {
        label: 'Undo',
        run: () => setStopped(!stop),
      });
    });
  const dismiss = () =>
    perform(async () => {
      await call('DELETE', path);
      toast(`Dismissed ${id}`);
    });
  const named = (label: string, run: () => void) => actionButton(html`${label}${screenReaderText(` ${id}`)}`, run);
  if (state === 'missing') return named('Dismiss', dismiss);
  if (stopped) return named('Resume', () => setStopped(false));
  return state === 'alive' && !unreadable ? named('Stop claiming', () => setStopped(true)) : nothing;
}

export function noRunningJobs({ isIncomplete }: PageData): string {
  return isIncomplete ? 'It is not known whether jobs are running' : 'No jobs are running';
}

function runningSection(data: PageData, perform: Perform): TemplateResult {
  const { active, stats, processes } = data;
  const total = stats?.active ?? active.length;
  const stranded = strandedNote(active, processes);
  const running = `${jobs(total)} ${total === 1 ? 'is' : 'are'} ${stranded ? `marked as running, ${stranded}` : 'running'}`;
  if (active.length === 0) return html`<h2>${noRunningJobs(data)}</h2>`;
  return html`<section>
    ${heading(running, total > active.length ? html`<small>Showing the first ${count(active.length)}</small>` : nothing)}
    <table class="stack work" aria-label="Running jobs by queue, longest first">
      ${tableHead({ Job: 'lead', Started: 'n when', 'Process and progress': 'text far' }, 'Action')}
      ${[...Map.groupBy(active, ({ queue }) => queue)].map(
        ([queue, ofQueue]) =>
          html`<tbody>
            <tr class="group">
              <th colspan="4" scope="rowgroup"><b>${queue}</b><small>${jobs(ofQueue.length)}</small></th>
            </tr>
            ${ofQueue.map((job) => jobRow(job, data, perform))}
          </tbody>`,
      )}
    </table>
  </section>`;
}

function jobRow(job: ListedJobDto, { now, processes }: PageData, perform: Perform): TemplateResult {
  const { id, type, started_at: started, cancel_requested: isCancelled } = job;
  const cancel = () => perform(() => actOnOne('cancel', job));
  return html`<tr>
    <td class="lead">
      <a href=${linkTo({ view: 'jobs', state: 'active', job: id })}>${type}</a> <small class="m"><bdi>${shortId(id)}</bdi></small>
    </td>
    <td class="n when">${duration(now - (started ?? now))} ago</td>
    <td class="text far">${whereItRuns(job, processes)}</td>
    <td class="act">
      ${isCancelled ? (job.clean_up === 'started' ? 'Cleaning up' : 'Cancelling') : actionButton(html`Cancel…${screenReaderText(` ${type} ${shortId(id)}`)}`, cancel, 'bare')}
    </td>
  </tr>`;
}

/** Shows the progress and the process of a running job. A missing process makes no progress, so only that fact is shown. */
export function whereItRuns(job: ListedJobDto, processes: PageData['processes']): TemplateResult {
  const { owner, progress, type } = job;
  if (isStranded(job, processes)) return html`${mark('dead', 'Process missing')} <bdi>${owner}</bdi>`;
  const isUnlisted = processes?.every(({ id }) => id !== owner);
  return html`${progress === null ? nothing : bar(progress.percent, progress.note, type)}
  ${owner === undefined ? nothing : html`<span class="owner">in <bdi>${owner}</bdi>${isUnlisted ? ' (not listed)' : ''}</span>`}`;
}

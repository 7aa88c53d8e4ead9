import type { ChildCountsDto, JobDto, JobErrorDto, SavedValueDto } from '@orchd/api';
import { escapeControls, maskText, stepSummary } from '@orchd/api/safe-text';
import {
  actionButton,
  bar,
  button,
  html,
  icon,
  jobMark,
  mark,
  nothing,
  stateMark,
  type Content,
  type Perform,
  type TemplateResult,
} from '../components/elements.js';
import { children, clock, count, dateTime, duration, errorSummary, fromNow, hasExpired, shortId } from '../components/format.js';
import { STATES, verbsOf, type Verb } from '../components/states.js';
import { linkTo, withJob, type Address } from '../data/address.js';
import { addressOf } from '../data/api.js';
import type { OpenJob, PageData, SavedKind } from '../data/page-data.js';
import { actOnOne } from './job-actions.js';
import { editAndRetry } from './job-repair.js';
import { isStranded } from './problems.js';

/** A parent without a timeout is stored with one of 100 years. */
const NO_TIMEOUT_MS = 50 * 365 * 86_400_000;

export interface PanelActions {
  readonly perform: Perform;
  readonly copy: (text: string) => void;
}

/** Shows one job next to the list, or the reason why it could not be loaded. */
export function jobPanel(
  job: OpenJob | string,
  { address, now, processes, access }: PageData,
  { perform, copy }: PanelActions,
): TemplateResult {
  const close = html`<a class="b bare" href=${linkTo(withJob(address, undefined))} id="close">Close</a>`;
  if (typeof job === 'string')
    return html`<article class="job" aria-labelledby="job-h">
      <div class="head">
        <h1 id="job-h" tabindex="-1">Job not found</h1>
        ${close}
      </div>
      <p>${job}</p>
      <p><a href=${linkTo({ view: 'audit', text: address.job })}>Check whether an operator deleted it</a></p>
    </article>`;
  const { id, type, state, payload, result, log, progress, queue, cancel_requested: isCancelled } = job;
  const act = (verb: Verb) => () => perform(() => actOnOne(verb, job));
  const verbs = verbsOf(job);
  const emptied = html`<p><small>It was removed when the job finished.</small></p>`;
  return html`<article class="job" aria-labelledby="job-h">
    <div>
      <div class="head">${jobMark(job)}${close}</div>
      <h1 id="job-h" tabindex="-1">${type}</h1>
      <p class="m"><bdi>${id}</bdi></p>
      <p>${isStranded(job, processes) ? strandedSentence(job) : statusSentence(job, now)}</p>
      ${job.emptied ? html`<p>Only this record is kept, to prevent a duplicate. The job cannot be retried.</p>` : nothing}
      ${isCancelled && state === 'active' ? html`<p><b>Cancellation has been requested.</b></p>` : nothing}
    </div>
    <div class="row">
      ${verbs.map((verb) => actionButton(BUTTON_LABELS[verb], act(verb), verb === 'retry' ? 'main' : ''))}
      ${verbs.includes('retry') && !access.redacted ? actionButton('Edit and retry…', () => perform(() => editAndRetry(id))) : nothing}
      ${job.waits_for === 'children' ? actionButton('Stop waiting…', act('run')) : nothing}
      ${button('Copy as curl', () => copy(asCurl(id)))}
    </div>
    ${relations(job, address)} ${progress === null ? nothing : html`<div>${bar(progress.percent, progress.note, type)}</div>`}
    ${childrenSection(job, address)} ${stepsSection(job, address)} ${history(job, now, isStranded(job, processes))}
    ${
      log.length === 0
        ? nothing
        : html`<section>
            <h2>Log</h2>
            <pre>${log.join('\n')}</pre>
          </section>`
    }
    <section>
      <h2>Payload</h2>
      ${job.emptied ? emptied : value(payload)}
    </section>
    ${
      Object.keys(job.meta).length === 0
        ? nothing
        : html`<section>
            <h2>Meta</h2>
            ${value(job.meta)}
          </section>`
    }
    <section>
      <h2>Result</h2>
      ${state === 'done' ? (job.emptied ? emptied : value(result)) : html`<p><small>A job has a result only when it is done.</small></p>`}
    </section>
    <section>
      <h2>Settings</h2>
      <dl class="facts">
        ${facts(job, queue).map(
          ([name, text]) =>
            html`<dt>${name}</dt>
              <dd><bdi>${text}</bdi></dd>`,
        )}
      </dl>
    </section>
  </article>`;
}

const BUTTON_LABELS: Readonly<Record<Verb, string>> = { retry: 'Retry', run: 'Run now', cancel: 'Cancel job…', delete: 'Delete…' };

function asCurl(id: string): string {
  return `curl -H "Authorization: Bearer $ORCHD_TOKEN" '${addressOf(`jobs/${encodeURIComponent(id)}`).href}'`;
}

function strandedSentence({ owner }: JobDto): Content {
  return html`${mark('dead', 'Process missing.')} <bdi>${owner}</bdi> has stopped sending heartbeats. Another process will run the job once
    its lease has expired.`;
}

function statusSentence(job: JobDto, now: number): string {
  const { state, attempts: failed, started_at: started, finished_at: finished, run_at: due } = job;
  const noun = failed === 1 ? 'attempt' : 'attempts';
  const afterFailures = failed > 0 ? `, after ${failed} failed ${noun}` : '';
  switch (state) {
    case 'dead':
      return `Died${finished === null ? '' : ` ${fromNow(finished, now)}`}${afterFailures}.`;
    case 'active':
      return `Running for ${duration(now - (started ?? now))}${job.owner === undefined ? '' : ` in the process ${job.owner}`}.`;
    case 'done':
      return `Finished${finished === null ? '' : ` ${fromNow(finished, now)}`}${afterFailures}.`;
    case 'ready':
      return `Waiting for ${duration(now - due)}${afterFailures}.`;
    case 'delayed':
      if (job.waits_for !== undefined) return waitSentence(job, now);
      return `${failed > 0 ? `Runs again` : 'Runs'} ${fromNow(due, now)}${afterFailures}.`;
    case 'cancelled':
      return `Cancelled${finished === null ? '' : ` ${fromNow(finished, now)}`}.`;
  }
}

function waitSentence({ waits_for: waitsFor, run_at: due, child_counts: counts }: JobDto, now: number): string {
  if (waitsFor === 'group') return `Due for ${duration(now - due)}. It runs when earlier jobs of its group free a slot.`;
  const timeout = due - now > NO_TIMEOUT_MS ? '' : `, or ${fromNow(due, now)} at the latest`;
  return `Runs when ${children(counts?.open ?? 0, 'open')} ${counts?.open === 1 ? 'has' : 'have'} finished${timeout}.`;
}

/** Lists the latest attempt, the recorded errors, and how often the job was requeued. */
function history(job: JobDto, now: number, isOwnerMissing: boolean): TemplateResult {
  const { state, error, started_at: started, finished_at: finished, created_at: created } = job;
  const failedLast = error !== null && started !== null && error.at >= started;
  const isExpired = state === 'cancelled' && hasExpired(job);
  const lasted = error !== null && failedLast && !isExpired ? `after ${duration(error.at - started)}` : '';
  return html`<section>
    <h2>History, newest first</h2>
    <ol class="tries">
      ${state === 'active' && started !== null ? event('running', 'Started', `${duration(now - started)} ago${isOwnerMissing ? ', in a process that is now missing' : ''}`, clock(started)) : nothing}
      ${state === 'done' && started !== null && finished !== null ? event('done', 'Done', `in ${duration(finished - started)}`, clock(finished)) : nothing}
      ${error === null ? nothing : event('dead', isExpired ? 'Expired' : failureTitle(job), lasted, clock(error.at), errorBox(error))}
      ${job.earlier_errors.toReversed().map((earlier) => event('dead', 'An earlier attempt failed', '', clock(earlier.at), errorBox(earlier)))}
      ${job.requeues > 0 ? event('waiting', 'Requeued', `${job.requeues === 1 ? 'once' : `${job.requeues} times`}, because its worker was lost`, '') : nothing}
      ${event('waiting', 'Added', '', dateTime(created))}
    </ol>
  </section>`;
}

/** A retry resets the counters but keeps the last error. A lost worker also records an error without counting an attempt. */
export function failureTitle({ attempts, max_attempts: max, requeues }: Pick<JobDto, 'attempts' | 'max_attempts' | 'requeues'>): string {
  if (requeues > 0) return 'Failed';
  return attempts > 0 ? `Attempt ${attempts} of ${max} failed` : 'An earlier attempt failed';
}

function event(tone: string, what: string, how: string, at: string, details: TemplateResult | typeof nothing = nothing): TemplateResult {
  return html`<li class=${tone}>${icon(tone)}<b>${what}</b> ${how} <small>${at}</small> ${details}</li>`;
}

function errorBox({ message, place }: JobErrorDto): TemplateResult {
  const [first = '', ...rest] = message.split('\n');
  return html`<pre><bdi><b>${first}</b>${rest.length > 0 ? `\n${rest.join('\n')}` : ''}</bdi></pre>
    ${
      place === undefined
        ? nothing
        : html`<p class="m">
            <small>${place.includes(' on ') ? 'At' : 'In the process'} <bdi>${place}</bdi></small>
          </p>`
    }`;
}

const MAX_ENTRIES = 200;

/** Shows JSON as a collapsible tree. */
function value(json: unknown): TemplateResult {
  if (typeof json !== 'object' || json === null) return html`<div class="tree"><bdi>${JSON.stringify(json)}</bdi></div>`;
  return html`<div class="tree">${entries(json)}</div>`;
}

function entries(json: object): readonly TemplateResult[] {
  const all = Object.entries(json);
  const more = all.length - MAX_ENTRIES;
  const shown = all.slice(0, MAX_ENTRIES).map(([key, inner]: [string, unknown]) =>
    typeof inner === 'object' && inner !== null && Object.keys(inner).length > 0
      ? html`<details open>
          <summary><bdi>${key}</bdi> <span>${Array.isArray(inner) ? `${inner.length} items` : ''}</span></summary>
          ${entries(inner)}
        </details>`
      : html`<div>
          <span><bdi>${key}</bdi>:</span> <bdi>${JSON.stringify(inner)}</bdi>
        </div>`,
  );
  return more > 0 ? [...shown, html`<div><span>and ${more} more</span></div>`] : shown;
}

function facts(job: JobDto, queue: string): (readonly [string, string | number])[] {
  return [
    ['Queue', queue],
    ['Priority', job.priority],
    ['Max attempts', job.max_attempts],
    ['Dedupe key', job.dedupe_key ?? 'none'],
    ['Started', `${job.starts} ${job.starts === 1 ? 'time' : 'times'}`],
    ['Epoch', job.epoch],
  ];
}

const PREVIEW_LENGTH = 200;

/** Lists a job's parent, group and unique key. */
function relations({ parent, group, unique, queue }: JobDto, address: Address): Content {
  if (!parent && !group && !unique) return nothing;
  const fact = (name: string, content: TemplateResult) =>
    html`<dt>${name}</dt>
      <dd>${content}</dd>`;
  return html`<dl class="facts">
    ${parent ? fact('Parent', jobLink(parent, address)) : nothing}
    ${group ? fact('Group', html`${groupLink(group.key, queue)} <small>at most ${count(group.limit)} at a time</small>`) : nothing}
    ${unique ? fact('Unique key', html`<bdi>${unique.key}</bdi> <small>held until the job has ${unique.until}</small>`) : nothing}
  </dl>`;
}

/** A masked key would match nothing, and invisible characters must stay out of the URL. */
function groupLink(key: string, queue: string): TemplateResult {
  if (key.includes('[secret]') || escapeControls(key) !== key) return html`<bdi>${key}</bdi>`;
  return html`<a href=${linkTo({ view: 'jobs', queue, group: key })}><bdi>${key}</bdi></a>`;
}

function jobLink(id: string, address: Address): TemplateResult {
  return html`<a href=${linkTo(withJob(address, id))} title=${id}><code>${shortId(id)}</code></a>`;
}

/** Shows a parent's progress, and one page each of its open and finished children. */
function childrenSection(job: OpenJob, address: Address): Content {
  if (job.child_counts === undefined) return nothing;
  const { open, done, dead, cancelled } = job.child_counts;
  const finished = done + dead + cancelled;
  // The page does not say why a child is delayed, so it is shown as waiting rather than as scheduled.
  const row = ({ name, state, error }: SavedValueDto) =>
    html`<li>
      ${stateMark(state === null || state === 'delayed' ? 'ready' : state)} ${jobLink(name, address)}
      ${error ? html`<code class="detail"><bdi>${errorSummary(error)}</bdi></code>` : nothing}
    </li>`;
  const list = (kind: SavedKind, title: string) =>
    isEmpty(job, kind, address)
      ? nothing
      : html`<h3>${title}</h3>
          ${savedList(job, kind, address, row)}`;
  return html`<section id="children">
    <div class="head">
      <h2>Children</h2>
      <a href=${linkTo({ view: 'jobs', parent: job.id })}>List all</a>
    </div>
    <p>
      ${bar(Math.floor((100 * finished) / (finished + open)), `${count(finished)} of ${children(finished + open)} finished`, 'Children')}
    </p>
    <p class="row">${countLinks(job.id, job.child_counts)}</p>
    ${list('open', 'Open')} ${list('outcomes', 'Finished')}
  </section>`;
}

/** The links find the few dead children of a large parent, which paging would not. */
function countLinks(parent: string, counts: ChildCountsDto): TemplateResult[] {
  return (['done', 'dead', 'cancelled'] as const)
    .filter((state) => counts[state] > 0)
    .map((state) => {
      const text = `${count(counts[state])} ${STATES[state].label.toLowerCase()}`;
      return html`<a href=${linkTo({ view: 'jobs', state, parent })}>${stateMark(state, text)}</a>`;
    });
}

function stepsSection(job: OpenJob, address: Address): Content {
  if (isEmpty(job, 'steps', address)) return nothing;
  const row = (step: SavedValueDto) =>
    html`<li>
      <b><bdi>${maskText(step.name)}</bdi></b> <code class="detail"><bdi>${stepSummary(step, PREVIEW_LENGTH)}</bdi></code>
    </li>`;
  return html`<section id="steps">
    <h2>Saved steps</h2>
    ${savedList(job, 'steps', address, row)}
  </section>`;
}

function isEmpty({ saved }: OpenJob, kind: SavedKind, address: Address): boolean {
  return saved[kind].values.length === 0 && saved[kind].next_cursor === null && !address[kind];
}

function savedList({ saved }: OpenJob, kind: SavedKind, address: Address, row: (value: SavedValueDto) => TemplateResult): TemplateResult {
  const { values, next_cursor: next } = saved[kind];
  const pageLink = (text: string, cursor?: string) => html`<a class="b" href=${linkTo({ ...address, [kind]: cursor })}>${text}</a>`;
  return html`<div class="saved ${kind}">
    <ul>
      ${values.length === 0 ? html`<li><small>There are no more.</small></li>` : values.map(row)}
    </ul>
    <div class="row">${address[kind] ? pageLink('First page') : nothing} ${next === null ? nothing : pageLink('Next page', next)}</div>
  </div>`;
}

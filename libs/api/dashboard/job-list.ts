import type { JobPageDto, ListedJobDto, StatsDto } from '@orchd/api';
import { maskText } from '@orchd/api/safe-text';
import { html, nothing, type TemplateResult } from './html.js';
import { repeat } from 'lit-html/directives/repeat.js';
import { isNarrowed, linkTo, listWith, withJob, type Address } from './address.js';
import { PAGE_SIZE, type PageData } from './page-data.js';
import { errorList } from './overview.js';
import { button, jobMark, screenReaderText, relativeTime } from './elements.js';
import {
  isState,
  shownCount,
  stateTimestamp,
  STATE_NAMES,
  STATES,
  VERB_LABELS,
  VERBS,
  verbsOf,
  WAIT_LABELS,
  type State,
  type Verb,
} from './states.js';
import { clock, count, errorSummary, jobs, shortId, duration } from './format.js';

/** The rows as the user last saw them. A refresh updates them in place, so they never move under the pointer. */
export interface Rows {
  readonly jobs: readonly ListedJobDto[];
  /** The IDs of rows that are missing from the latest response. */
  readonly gone: ReadonlySet<string>;
  /** How many new jobs are not shown yet. */
  readonly newer: number;
}

export function keepRows(shown: Rows | null, latest: JobPageDto): Rows {
  if (shown === null || shown.jobs.length === 0) return { jobs: latest.jobs, gone: new Set(), newer: 0 };
  const fresh = new Map(latest.jobs.map((job) => [job.id, job]));
  const kept = shown.jobs.map((job) => fresh.get(job.id) ?? job);
  const known = new Set(kept.map(({ id }) => id));
  return {
    jobs: kept,
    gone: new Set(kept.filter(({ id }) => !fresh.has(id)).map(({ id }) => id)),
    newer: latest.jobs.filter(({ id }) => !known.has(id)).length,
  };
}

export interface ListActions {
  readonly search: (change: Partial<Address>) => void;
  readonly select: (ids: readonly string[], isSelected: boolean) => void;
  readonly selectAll: () => void;
  readonly clear: () => void;
  readonly showNewer: () => void;
  /** Applies an action to the selection. */
  readonly act: (verb: Verb) => void;
}

export interface Selection {
  readonly ids: ReadonlySet<string>;
  /** Whether all matching jobs are selected, including those on other pages. */
  readonly isAll: boolean;
}

export function jobList(data: PageData, rows: Rows, selection: Selection, actions: ListActions): TemplateResult {
  const { address, errors, page } = data;
  const { state, cursor } = address;
  const isPlain = !isNarrowed(address) && !cursor;
  return html`<div class="page list">
    ${filters(data, rows, actions)} ${tabs(data)}
    ${
      state === 'dead' && isPlain && errors.errors.length > 1
        ? html`<section aria-labelledby="h-why">
            <div class="head">
              <h2 id="h-why">${errors.errors.length} different errors</h2>
              ${errors.has_more ? html`<small>among the last ${count(errors.looked_at)} jobs that died</small>` : nothing}
            </div>
            ${errorList(errors.errors)}
          </section>`
        : nothing
    }
    ${rows.jobs.length === 0 ? empty(data) : table(data, rows, selection, actions)} ${page === null ? nothing : pages(address, page, rows)}
    ${selectionBar(data, rows, selection, actions)}
  </div>`;
}

function filters({ address, queues }: PageData, { newer }: Rows, { search, showNewer }: ListActions): TemplateResult {
  const { queue = '', text = '', type, group, parent } = address;
  const chip = (filter: keyof Address, label: string) =>
    html`<a class="b chip" href=${listWith(address, { [filter]: undefined })}
      ><bdi>${label}</bdi> ✕${screenReaderText(', remove this filter')}</a
    >`;
  const names = [...new Set([...queues.map((one) => one.queue), ...(queue ? [queue] : [])])].sort();
  const submit = (event: Event) => {
    event.preventDefault();
    const { elements } = (event.currentTarget as HTMLElement).closest('form')!;
    const valueOf = (name: string) => (elements.namedItem(name) as HTMLInputElement | HTMLSelectElement).value.trim();
    search({ text: valueOf('text'), queue: valueOf('queue') });
  };
  return html`<form class="row filters" role="search" @submit=${submit}>
    <h1 class="sr">Jobs</h1>
    <div class="find">
      <input
        type="search"
        name="text"
        .value=${text}
        placeholder="Error text, type or ID"
        aria-label="Find jobs by error text, type or ID"
      />
      <kbd aria-hidden="true">/</kbd>
    </div>
    <select name="queue" aria-label="Queue" @change=${submit}>
      <option value="">All queues</option>
      ${names.map((name) => html`<option .selected=${name === queue}>${name}</option>`)}
    </select>
    ${type ? chip('type', type) : nothing} ${group ? chip('group', `Group ${group}`) : nothing}
    ${parent ? chip('parent', `Children of ${shortId(parent)}`) : nothing}
    ${newer > 0 ? button(`Show ${count(newer)}${newer === 50 ? ' or more' : ''} newer`, showNewer, 'bare') : nothing}
  </form>`;
}

function tabs({ address, stats }: PageData): TemplateResult {
  const tab = (label: string, state?: State, waits?: 'group') =>
    html`<a
      href=${listWith(address, { state, waits, order: undefined })}
      aria-current=${state === address.state && waits === address.waits ? 'page' : nothing}
      >${label} ${isNarrowed(address) ? nothing : html`<b>${count(state ? tabCount(stats, state, waits) : stats.jobs)}</b>`}</a
    >`;
  const hasParked = Boolean(stats.waiting_for_slot ?? address.waits);
  const labelOf = (state: State) => (state === 'ready' && hasParked ? 'Waiting for a worker' : STATES[state].label);
  const [scheduled, ...others] = STATE_NAMES.map((state) => tab(labelOf(state), state));
  const parked = hasParked ? tab(WAIT_LABELS.group, 'delayed', 'group') : nothing;
  return html`<nav class="tabs" aria-label="State">${tab('All')}${scheduled}${parked}${others}</nav>`;
}

function tabCount(stats: StatsDto, state: State, waits: string | undefined): number {
  if (state !== 'delayed') return stats[state];
  return waits ? (stats.waiting_for_slot ?? 0) : shownCount(stats, state);
}

function table(
  { address, now, queues, isSortedById }: PageData,
  { jobs: shown, gone }: Rows,
  { ids, isAll }: Selection,
  actions: ListActions,
): TemplateResult {
  const state = isState(address.state) ? address.state : undefined;
  const isOldestFirst = address.order === 'oldest';
  const paused = new Set(queues.filter((queue) => queue.paused).map(({ queue }) => queue));
  const all = shown.map(({ id }) => id);
  const isChecked = isAll || all.every((id) => ids.has(id));
  const row = (job: ListedJobDto) => {
    // The list of all states shows when each job was added.
    const at = state === undefined ? job.created_at : stateTimestamp(job, now);
    const name = `${job.type} ${shortId(job.id)}`;
    return html`<tr class="${job.id === address.job ? 'open' : ''} ${gone.has(job.id) ? 'gone' : ''}">
      <td class="pick">
        <input
          type="checkbox"
          aria-label="Select ${name}"
          .checked=${isAll || ids.has(job.id)}
          @change=${(event: Event) => actions.select([job.id], (event.target as HTMLInputElement).checked)}
        />
      </td>
      <td class="lead">
        ${state === undefined ? jobMark(job, screenReaderText) : nothing}<a href=${linkTo(withJob(address, job.id))}>${job.type}</a>
        <small class="m"><bdi>${shortId(job.id)}</bdi></small>
      </td>
      <td class="x">${job.queue}</td>
      <td class="text">${gone.has(job.id) ? 'Has left this list' : summary(job, paused)}</td>
      <td class="n x">${job.attempts > 0 ? `${job.attempts} of ${job.max_attempts}` : html`<small>–</small>`}</td>
      <td class="n when">
        ${state === 'delayed' && job.waits_for === 'children' ? 'after its children' : html`${relativeTime(at, now)} <small class="x">${clock(at)}</small>`}
      </td>
    </tr>`;
  };
  // Scheduled jobs are sorted by when they were added, not by when they run, so their column has no sort arrow.
  const orderLink = html`<a href=${listWith(address, { order: isOldestFirst ? undefined : 'oldest' })}
    >${state === undefined ? 'Added' : STATES[state].since} ${isSortedById ? '(by ID)' : ''}
    ${isOldestFirst ? '↑' : '↓'}${screenReaderText(`, show ${isOldestFirst ? 'newest' : 'oldest'} first`)}</a
  >`;
  return html`<table class="jobs stack">
    <caption class="sr">
      Jobs, ${isSortedById ? 'sorted by ID' : 'newest first'}
    </caption>
    <thead>
      <tr>
        <th class="pick">
          <input
            type="checkbox"
            aria-label="Select all on this page"
            .checked=${isChecked}
            @change=${(event: Event) => actions.select(all, (event.target as HTMLInputElement).checked)}
          />
        </th>
        <th class="lead">Job</th>
        <th class="x">Queue</th>
        <th class="text">${state === 'dead' ? 'Last error' : 'Details'}</th>
        <th class="n x">Failed</th>
        <th class="n when">${state === 'delayed' ? STATES[address.waits ? 'ready' : 'delayed'].since : orderLink}</th>
      </tr>
    </thead>
    <tbody>
      ${repeat(shown, ({ id }) => id, row)}
    </tbody>
  </table>`;
}

/** Describes a job in one line. */
function summary(job: ListedJobDto, paused: ReadonlySet<string>): TemplateResult | string {
  const error = job.error === null ? null : html`<code><bdi>${errorSummary(job.error.message)}</bdi></code>`;
  switch (job.state) {
    case 'dead':
      return error ?? 'Failed';
    case 'delayed':
      if (job.waits_for === 'group') return html`Waiting for a slot in <bdi>${maskText(job.group?.key ?? '')}</bdi>`;
      if (job.waits_for === 'children') return 'Waiting for its children';
      return error === null || job.attempts === 0 ? 'Waiting for its scheduled time' : html`Attempt ${job.attempts + 1}, after ${error}`;
    case 'ready':
      return paused.has(job.queue) ? `Waiting: ${job.queue} is paused` : 'Waiting for a free worker';
    case 'active':
      return job.progress === null ? 'Running' : `${Math.round(job.progress.percent)}% ${job.progress.note ?? ''}`;
    case 'done':
      return job.started_at === null || job.finished_at === null ? 'Done' : `Done in ${duration(job.finished_at - job.started_at)}`;
    case 'cancelled':
      return 'Cancelled';
  }
}

function empty({ address, stats, badFilter }: PageData): TemplateResult {
  const { state, text, queue, type, group, parent, waits, cursor } = address;
  const label = isState(state) && !waits ? STATES[state].label.toLowerCase() : '';
  const where = [
    waits && 'waiting for a slot',
    queue && `in ${queue}`,
    type && `of type ${type}`,
    group && 'in this group',
    parent && 'with this parent',
  ].join(' ');
  const title = stats.jobs === 0 ? 'No jobs yet' : cursor ? 'No more jobs' : 'No matching jobs';
  const explanation = text
    ? `No ${label} job ${where} has “${text}” in its error, type or ID. Payloads are not searched.`
    : `There are no ${label} jobs ${where}.`;
  return html`<div class="empty">
    <h2>${title}</h2>
    <p>${badFilter ?? explanation.replaceAll(/ +/g, ' ').replace(' .', '.')} <a href=${linkTo({ view: 'jobs' })}>Show all jobs</a></p>
  </div>`;
}

export function searching(): TemplateResult {
  return html`<div class="page empty" role="status">
    <h1>Searching…</h1>
    <p>No job has matched so far. <a href=${linkTo({ view: 'jobs' })}>Stop and show all jobs</a></p>
  </div>`;
}

function pages(address: Address, { next_cursor: next }: JobPageDto, { jobs: shown }: Rows): TemplateResult {
  return html`<nav class="head" aria-label="Pages">
    <small>${jobs(shown.length)} on this page${next !== null && shown.length < PAGE_SIZE ? ', and more may match' : ''}</small>
    <div class="row">
      ${address.cursor ? html`<a class="b" href=${listWith(address, {})}>First page</a>` : nothing}
      ${next === null ? nothing : html`<a class="b" href=${listWith(address, { cursor: next })}>Next page</a>`}
    </div>
  </nav>`;
}

/** Offers the actions that apply to every selected job. */
function selectionBar(
  { address, stats, page }: PageData,
  rows: Rows,
  { ids, isAll }: Selection,
  actions: ListActions,
): TemplateResult | typeof nothing {
  if (ids.size === 0 && !isAll) return nothing;
  const allowed = rows.jobs.filter(({ id }) => ids.has(id)).map(verbsOf);
  if (isAll && isState(address.state)) allowed.push(address.waits ? ['cancel'] : VERBS[address.state]);
  const verbs = (['retry', 'run', 'cancel', 'delete'] as const).filter((verb) => allowed.every((ofJob) => ofJob.includes(verb)));
  const isCounted = !isNarrowed(address) && isState(address.state);
  const total = isCounted ? count(tabCount(stats, address.state, address.waits)) : '';
  const canTakeAll = !isAll && isState(address.state) && page?.next_cursor !== null && ids.size >= rows.jobs.length;
  return html`<div class="picked row">
    <b>${isAll ? `All ${total} matching jobs selected`.replace('  ', ' ') : `${count(ids.size)} selected`}</b>
    ${canTakeAll ? button(`Select all ${total} matching jobs`.replace('  ', ' '), actions.selectAll) : nothing}
    ${button('Clear', actions.clear)}
    <div class="row">
      ${verbs.length === 0 ? html`<span>Select jobs in the same state to act on them</span>` : verbs.map((verb, index) => button(`${VERB_LABELS[verb]}…`, () => actions.act(verb), index === 0 ? 'main' : ''))}
    </div>
  </div>`;
}

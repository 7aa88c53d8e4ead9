import type { JobPageDto, ListedJobDto } from '@orchd/api';
import { html, nothing, type TemplateResult } from 'lit-html';
import { repeat } from 'lit-html/directives/repeat.js';
import { linkTo, listWith, type Address } from './address.js';
import { PAGE_SIZE, type Figures } from './figures.js';
import { errorList } from './overview.js';
import { button, stateMark, unseen, when } from './parts.js';
import { isState, sinceWhen, STATE_NAMES, STATES, VERBS, type State, type Verb } from './states.js';
import { clock, count, firstLine, jobs, shortId, span } from './words.js';

/** What stands in the list, as the reader last saw it: rows never move under the pointer. */
export interface Rows {
  readonly jobs: readonly ListedJobDto[];
  /** Those of them that the latest answer lacks. */
  readonly gone: ReadonlySet<string>;
  /** How many new ones wait to be shown. */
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

export interface ListActs {
  readonly search: (change: Partial<Address>) => void;
  readonly select: (ids: readonly string[], isSelected: boolean) => void;
  readonly selectAll: () => void;
  readonly clear: () => void;
  readonly showNewer: () => void;
  /** With the selected ones, or with all that match. */
  readonly act: (verb: Verb) => void;
}

export interface Selection {
  readonly ids: ReadonlySet<string>;
  /** All that match, shown or not. */
  readonly isAll: boolean;
}

export function jobList(figures: Figures, rows: Rows, selection: Selection, acts: ListActs): TemplateResult {
  const { address, errors, page } = figures;
  const { state, text, cursor, queue, type } = address;
  const isPlain = !text && !queue && !type && !cursor;
  return html`<div class="page list">
    ${filters(figures, rows, acts)} ${tabs(figures)}
    ${
      state === 'dead' && isPlain && errors.errors.length > 1
        ? html`<section aria-labelledby="h-why">
            <div class="head">
              <h2 id="h-why">${errors.errors.length} different errors</h2>
              ${errors.has_more ? html`<small>of the last ${count(errors.looked_at)} jobs that died</small>` : nothing}
            </div>
            ${errorList(errors.errors)}
          </section>`
        : nothing
    }
    ${rows.jobs.length === 0 ? empty(figures) : table(figures, rows, selection, acts)}
    ${page === null ? nothing : pages(address, page, rows)} ${picked(figures, rows, selection, acts)}
  </div>`;
}

function filters({ address, queues }: Figures, { newer }: Rows, { search, showNewer }: ListActs): TemplateResult {
  const { queue = '', text = '', type } = address;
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
        placeholder="Error text, type or id"
        aria-label="Find jobs by error text, type or id"
      />
      <kbd aria-hidden="true">/</kbd>
    </div>
    <select name="queue" aria-label="Queue" @change=${submit}>
      <option value="">All queues</option>
      ${names.map((name) => html`<option .selected=${name === queue}>${name}</option>`)}
    </select>
    ${type ? html`<a class="b" href=${listWith(address, { type: undefined })}>${type} ✕${unseen(', show all types')}</a>` : nothing}
    ${newer > 0 ? button(`Show ${count(newer)}${newer === 50 ? ' or more' : ''} newer`, showNewer, 'bare') : nothing}
  </form>`;
}

function tabs({ address, stats }: Figures): TemplateResult {
  const isCounted = !address.queue && !address.type && !address.text;
  const tab = (state: State | undefined, word: string, value: number) =>
    html`<a href=${listWith(address, { state, order: undefined })} aria-current=${state === address.state ? 'page' : nothing}
      >${word} ${isCounted ? html`<b>${count(value)}</b>` : nothing}</a
    >`;
  return html`<nav class="tabs" aria-label="State">
    ${tab(undefined, 'All', stats.jobs)}${STATE_NAMES.map((state) => tab(state, STATES[state].word, stats[state]))}
  </nav>`;
}

function table({ address, now, queues }: Figures, { jobs: shown, gone }: Rows, { ids, isAll }: Selection, acts: ListActs): TemplateResult {
  const state = isState(address.state) ? address.state : undefined;
  const isOldestFirst = address.order === 'oldest';
  const paused = new Set(queues.filter((queue) => queue.paused).map(({ queue }) => queue));
  const all = shown.map(({ id }) => id);
  const isChecked = isAll || all.every((id) => ids.has(id));
  const row = (job: ListedJobDto) => {
    // Without a state the list is in the order in which jobs were added.
    const at = state === undefined ? job.created_at : sinceWhen(job, now);
    const name = `${job.type} ${shortId(job.id)}`;
    return html`<tr class="${job.id === address.job ? 'open' : ''} ${gone.has(job.id) ? 'gone' : ''}">
      <td class="pick">
        <input
          type="checkbox"
          aria-label="Select ${name}"
          .checked=${isAll || ids.has(job.id)}
          @change=${(event: Event) => acts.select([job.id], (event.target as HTMLInputElement).checked)}
        />
      </td>
      <td class="lead">
        ${state === undefined ? stateMark(job.state, unseen(STATES[job.state].word)) : nothing}<a
          href=${linkTo({ ...address, job: job.id })}
          >${job.type}</a
        >
        <small class="m"><bdi>${shortId(job.id)}</bdi></small>
      </td>
      <td class="x">${job.queue}</td>
      <td class="text">${gone.has(job.id) ? 'No longer here' : saysOf(job, paused)}</td>
      <td class="n x">${job.attempts > 0 ? `${job.attempts} of ${job.max_attempts}` : html`<small>–</small>`}</td>
      <td class="n when">${when(at, now)} <small class="x">${clock(at)}</small></td>
    </tr>`;
  };
  // Scheduled jobs stand in the order in which they were added, so an arrow at the time when they run would mislead.
  const orderLink = html`<a href=${listWith(address, { order: isOldestFirst ? undefined : 'oldest' })}
    >${state === undefined ? 'Added' : STATES[state].since}
    ${isOldestFirst ? '↑' : '↓'}${unseen(`, show ${isOldestFirst ? 'newest' : 'oldest'} first`)}</a
  >`;
  return html`<table class="jobs stack">
    <caption class="sr">
      Jobs, ${isOldestFirst ? 'oldest' : 'newest'} first
    </caption>
    <thead>
      <tr>
        <th class="pick">
          <input
            type="checkbox"
            aria-label="Select all on this page"
            .checked=${isChecked}
            @change=${(event: Event) => acts.select(all, (event.target as HTMLInputElement).checked)}
          />
        </th>
        <th class="lead">Job</th>
        <th class="x">Queue</th>
        <th class="text">${state === 'dead' ? 'Last error' : 'Details'}</th>
        <th class="n x">Failed</th>
        <th class="n when">${state === 'delayed' ? STATES.delayed.since : orderLink}</th>
      </tr>
    </thead>
    <tbody>
      ${repeat(shown, ({ id }) => id, row)}
    </tbody>
  </table>`;
}

/** One line about a job, as its state has it. */
function saysOf(job: ListedJobDto, paused: ReadonlySet<string>): TemplateResult | string {
  const error = job.error === null ? null : html`<code><bdi>${firstLine(job.error.message)}</bdi></code>`;
  switch (job.state) {
    case 'dead':
      return error ?? 'Gave up';
    case 'delayed':
      return error === null ? 'Planned for this time' : html`Attempt ${job.attempts + 1}, after ${error}`;
    case 'ready':
      return paused.has(job.queue) ? `Waits: ${job.queue} is paused` : 'Waits for a free worker';
    case 'active':
      return job.progress === null ? 'Runs' : `${Math.round(job.progress.percent)} % ${job.progress.note ?? ''}`;
    case 'done':
      return job.started_at === null || job.finished_at === null ? 'Done' : `Done in ${span(job.finished_at - job.started_at)}`;
    case 'cancelled':
      return 'Cancelled';
  }
}

function empty({ address, stats, badFilter }: Figures): TemplateResult {
  const { state, text, queue, type, cursor } = address;
  const word = isState(state) ? STATES[state].word.toLowerCase() : '';
  const where = [queue ? `in ${queue}` : '', type ? `of type ${type}` : ''].join(' ');
  const title = stats.jobs === 0 ? 'No job yet' : cursor ? 'No more jobs' : 'No job matches';
  const said = text
    ? `No ${word} job ${where} has “${text}” in its error, type or id. Payloads are not searched.`
    : `No ${word} job ${where} is here.`;
  return html`<div class="empty">
    <h2>${title}</h2>
    <p>${badFilter ?? said.replaceAll(/ +/g, ' ').replace(' .', '.')} <a href=${linkTo({ view: 'jobs' })}>Show all jobs</a></p>
  </div>`;
}

export function searching(): TemplateResult {
  return html`<div class="page empty" role="status">
    <h1>Searching…</h1>
    <p>No job has matched so far. <a href=${linkTo({ view: 'jobs' })}>Stop, and show all jobs</a></p>
  </div>`;
}

function pages(address: Address, { next_cursor: next }: JobPageDto, { jobs: shown }: Rows): TemplateResult {
  return html`<nav class="head" aria-label="Pages">
    <small>${jobs(shown.length)} on this page${next !== null && shown.length < PAGE_SIZE ? '; more may match' : ''}</small>
    <div class="row">
      ${address.cursor ? html`<a class="b" href=${listWith(address, {})}>First page</a>` : nothing}
      ${next === null ? nothing : html`<a class="b" href=${listWith(address, { cursor: next })}>Next page</a>`}
    </div>
  </nav>`;
}

const SAYS: Readonly<Record<Verb, string>> = { retry: 'Retry…', run: 'Run now…', cancel: 'Cancel…', delete: 'Delete…' };

/** Appears with the first tick, and shows what can be done with all that is ticked. */
function picked({ address, stats, page }: Figures, rows: Rows, { ids, isAll }: Selection, acts: ListActs): TemplateResult | typeof nothing {
  if (ids.size === 0 && !isAll) return nothing;
  const states = isState(address.state)
    ? [address.state]
    : [...new Set(rows.jobs.filter(({ id }) => ids.has(id)).map(({ state }) => state))];
  const verbs = (['retry', 'run', 'cancel', 'delete'] as const).filter((verb) => states.every((state) => VERBS[state].includes(verb)));
  const isCounted = !address.queue && !address.type && !address.text && isState(address.state);
  const total = isCounted ? count(stats[address.state]) : '';
  const canTakeAll = !isAll && isState(address.state) && page?.next_cursor !== null && ids.size >= rows.jobs.length;
  return html`<div class="picked row">
    <b>${isAll ? `All ${total} that match`.replace('  ', ' ') : `${count(ids.size)} selected`}</b>
    ${canTakeAll ? button(`Select all ${total} that match`.replace('  ', ' '), acts.selectAll) : nothing} ${button('Clear', acts.clear)}
    <div class="row">
      ${verbs.length === 0 ? html`<span>Select jobs of one state to act on them</span>` : verbs.map((verb, index) => button(SAYS[verb], () => acts.act(verb), index === 0 ? 'main' : ''))}
    </div>
  </div>`;
}

import type { ListedJobDto } from '@orchd/api';
import { html, nothing, type TemplateResult } from 'lit-html';
import { linkTo } from './address.js';
import type { Figures } from './figures.js';
import { lastHour } from './hour.js';
import { bar, button, icon, stateMark } from './parts.js';
import { queuePicker, queueTable } from './queues.js';
import { STATE_NAMES, STATES, type State } from './states.js';
import { findTrouble, LATE_MS, type ErrorGroup, type Trouble } from './trouble.js';
import { count, firstLine, span } from './words.js';

export interface OverviewActs {
  readonly setPaused: (queue: string, paused: boolean) => void;
  readonly retry: (group: ErrorGroup) => void;
  readonly readMinute: (minute: number | null) => void;
}

export function overview(figures: Figures, minute: number | null, acts: OverviewActs): TemplateResult {
  const { now, active, activity, errors, stats } = figures;
  const trouble = findTrouble(figures);
  return html`<div class="now">
      ${trouble.length > 0 ? trouble.map((one, index) => troubleRow(one, index === 0, acts)) : allWell(figures)}
    </div>
    <div class="page">
      ${flow(figures)}
      <div class="two">
        ${lastHour(activity, minute, acts.readMinute, queuePicker(figures), stats.workers.configured > 0)}
        ${queueTable(figures, acts.setPaused)}
        <section>
          <div class="head">
            <h2>Why jobs are dead</h2>
            <a href=${linkTo({ view: 'jobs', state: 'dead' })}>All ${count(stats.dead)}</a>
          </div>
          ${errorList(errors.errors.slice(0, 5))}
        </section>
        <section>
          <div class="head">
            <h2>Running longest</h2>
            <a href=${linkTo({ view: 'workers' })}>All ${count(stats.active)}</a>
          </div>
          ${
            active.length === 0
              ? html`<p><small>Nothing runs.</small></p>`
              : html`<table>
                  <tbody>
                    ${active.slice(0, 5).map((job) => running(job, now))}
                  </tbody>
                </table>`
          }
        </section>
      </div>
    </div>`;
}

function allWell({ now, queues, stats }: Figures): TemplateResult {
  const oldest = Math.min(...queues.map(({ oldest_at: at }) => at ?? now));
  const waits = oldest < now ? `The oldest waiting job is ${span(now - oldest)} old.` : 'No job waits.';
  const isNew = stats.jobs === 0;
  return html`<div class="trouble first done">
    ${icon('done')}
    <div>
      <h1>${isNew ? 'Ready for the first job' : 'All queues keep up'}</h1>
      <p>
        ${isNew ? html`Add one with <code>orchd enqueue TYPE PAYLOAD</code>, or with <code>POST /jobs</code>.` : `Nothing died in the last hour. ${waits}`}
      </p>
    </div>
  </div>`;
}

function troubleRow(trouble: Trouble, isFirst: boolean, acts: OverviewActs): TemplateResult {
  const { look, title, text, error, queue, type, isPaused, group, shows } = trouble;
  const said = error === undefined ? nothing : html`<code><bdi>${firstLine(error)}</bdi></code>`;
  return html`<div class="trouble ${look} ${isFirst ? 'first' : ''}">
    ${icon(look)}
    <div>
      ${
        isFirst
          ? html`<h1>${title}</h1>
              ${said}
              <p>${text}</p>`
          : html`<p><b>${title}.</b> ${text}</p>
              ${said}`
      }
    </div>
    <div class="row">
      ${queue === undefined || (look === 'waiting' && shows) ? nothing : pauseOrResume(queue, isPaused ?? false, isFirst, acts)}
      ${group === undefined ? nothing : button('Retry…', () => acts.retry(group))}
      ${group === undefined ? nothing : html`<a class="b" href=${linkToGroup(group)}>Show jobs</a>`}
      ${shows === 'workers' ? html`<a class="b" href=${linkTo({ view: 'workers' })}>Show workers</a>` : nothing}
      ${shows === 'waiting' ? html`<a class="b" href=${linkTo({ view: 'jobs', state: 'ready', queue, type, order: 'oldest' })}>Show jobs</a>` : nothing}
    </div>
  </div>`;
}

/** To pause is the safe next step; to resume is not, before the cause is mended. */
function pauseOrResume(queue: string, isPaused: boolean, isFirst: boolean, { setPaused }: OverviewActs): TemplateResult {
  if (isPaused) return button(`Resume ${queue}`, () => setPaused(queue, false));
  return button(html`${icon('paused')}Pause ${queue}`, () => setPaused(queue, true), isFirst ? 'main' : '');
}

/** Counts in the order in which a job lives; each leads to its jobs. */
function flow({ now, queues, stats, errors }: Figures): TemplateResult {
  const waiting = queues.filter(({ paused, oldest_at: at }) => !paused && at !== null).map(({ oldest_at: at }) => now - at!);
  const oldest = Math.max(0, ...waiting);
  const died = errors.last_hour;
  const more = errors.has_more && died === errors.looked_at ? '+' : '';
  const notes: Partial<Record<State, TemplateResult>> = {
    ready: html`<small class=${oldest > LATE_MS ? 'late' : ''}>${waiting.length > 0 ? `oldest ${span(oldest)}` : 'none is late'}</small>`,
    active: html`<small>${stats.workers.busy} of ${stats.workers.configured} workers busy</small>`,
    done: html`<small>kept for a while</small>`,
    dead: html`<small class=${died > 0 ? 'late' : ''}
      >${died > 0 ? `${count(died)}${more} in the last hour` : 'none in the last hour'}</small
    >`,
    delayed: html`<small>run later</small>`,
  };
  const cell = (state: State) =>
    html`<li class=${STATES[state].look}>
      <a href=${linkTo({ view: 'jobs', state })}>${stateMark(state)}<b>${count(stats[state])}</b>${notes[state] ?? nothing}</a>
    </li>`;
  return html`<ul class="flow" aria-label="Jobs by state">
    ${STATE_NAMES.filter((state) => state !== 'cancelled').map(cell)}
  </ul>`;
}

function running({ id, type, progress, started_at: started }: ListedJobDto, now: number): TemplateResult {
  return html`<tr>
    <th scope="row"><a href=${linkTo({ view: 'jobs', state: 'active', job: id })}>${type}</a></th>
    <td class="text far">${progress === null ? nothing : bar(progress.percent, progress.note, type)}</td>
    <td class="n">${span(now - (started ?? now))}</td>
  </tr>`;
}

/** What jobs died of, the most frequent first: 5,000 failures are one cause. */
export function errorList(groups: readonly ErrorGroup[]): TemplateResult {
  const most = Math.max(1, ...groups.map((group) => group.jobs));
  if (groups.length === 0) return html`<p><small>No job is dead.</small></p>`;
  return html`<ul class="why">
    ${groups.map(
      (group) =>
        html`<li>
          <a .style=${`--w:${(group.jobs / most) * 100}%`} href=${linkToGroup(group)}>
            <b class="n">${count(group.jobs)}</b><code><bdi>${firstLine(group.error)}</bdi></code
            ><small>${group.type}</small>
          </a>
        </li>`,
    )}
  </ul>`;
}

export function linkToGroup({ queue, type, error }: ErrorGroup): string {
  return linkTo({ view: 'jobs', state: 'dead', queue, type, text: firstLine(error) });
}

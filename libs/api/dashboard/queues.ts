import { html, nothing, type TemplateResult } from './html.js';
import { linkTo } from './address.js';
import type { PageData } from './page-data.js';
import { mark, pauseButton, screenReaderText, type Content } from './elements.js';
import { shownCount, STATE_NAMES, waitingSince, type State } from './states.js';
import { LATE_MS } from './problems.js';
import { count, duration } from './format.js';

/** A longer table would push the rest of the page out of sight, so only paused queues and the busiest ones are shown. */
const MAX_QUEUES = 30;

type Queue = PageData['queues'][number];
type SetPaused = (queue: string, paused: boolean) => void;

/** Lets the user choose the queue that the charts show. */
export function queuePicker({ queues, address }: PageData): Content {
  if (queues.length < 2 && !address.queue) return nothing;
  const names = new Set([...queues.map(({ queue }) => queue), ...(address.queue ? [address.queue] : [])]);
  const pick = (event: Event) => (location.hash = linkTo({ view: 'overview', queue: (event.target as HTMLSelectElement).value }));
  return html`<select aria-label="Queue shown in the charts" @change=${pick}>
    <option value="">All queues</option>
    ${[...names].map((name) => html`<option .selected=${name === address.queue}>${name}</option>`)}
  </select>`;
}

export function queueTable(data: PageData, setPaused: SetPaused): TemplateResult {
  const { queues } = data;
  const work = (queue: Queue) => shownCount(queue, 'ready') + queue.active + queue.dead;
  const shown =
    queues.length <= MAX_QUEUES
      ? queues
      : queues.toSorted((a, b) => Number(b.paused) - Number(a.paused) || work(b) - work(a)).slice(0, MAX_QUEUES);
  const table = html`<table aria-labelledby="h-queues">
    <thead>
      <tr>
        <th>Queue</th>
        <th class="n">Waiting</th>
        <th class="n">Oldest</th>
        <th class="n x2">Running</th>
        <th class="n x2">Scheduled</th>
        <th class="n">Dead</th>
        <th class="act">${screenReaderText('Action')}</th>
      </tr>
    </thead>
    <tbody>
      ${shown.map((queue) => row(queue, data, setPaused))}
    </tbody>
  </table>`;
  return html`<section aria-labelledby="h-queues">
    <div class="head">
      <h2 id="h-queues">Queues</h2>
      ${shown.length < queues.length ? html`<small>The ${shown.length} busiest of ${count(queues.length)}</small>` : nothing}
    </div>
    ${shown.length === 0 ? html`<p><small>All queues are empty.</small></p>` : table}
  </section>`;
}

function row(counts: Queue, { now, partial, errors }: PageData, setPaused: SetPaused): TemplateResult {
  const { queue, paused, waiting_for_slot: parked } = counts;
  const at = waitingSince(counts);
  const number = (state: State) => {
    const value = shownCount(counts, state);
    const text = count(value) + (partial.includes(state) ? '+' : '');
    return value === 0 ? html`<small>${text}</small>` : text;
  };
  const isEmpty = STATE_NAMES.every((state) => counts[state] === 0);
  const isDying = errors.errors.some((group) => group.queue === queue && group.last_hour > 0);
  return html`<tr>
    <th scope="row">
      <a href=${linkTo({ view: 'jobs', queue })}>${queue}</a> ${paused ? mark('paused', 'Paused') : nothing}
      ${paused && isEmpty ? html`<br /><small>This queue has no jobs. Check its name.</small>` : nothing}
    </th>
    <td class="n">
      ${number('ready')}${parked ? html`<br /><a href=${linkTo({ view: 'jobs', state: 'delayed', waits: 'group', queue })}><small>${count(parked)} for a slot</small></a>` : nothing}
    </td>
    <td class="n ${at !== null && now - at > LATE_MS && !paused ? 'late' : ''}">
      ${at === null ? html`<small>–</small>` : duration(now - at)}
    </td>
    <td class="n x2">${number('active')}</td>
    <td class="n x2">${number('delayed')}</td>
    <td class="n"><span class=${isDying ? 'st dead' : ''}>${number('dead')}</span></td>
    <td class="act">${pauseButton(queue, paused, setPaused)}</td>
  </tr>`;
}

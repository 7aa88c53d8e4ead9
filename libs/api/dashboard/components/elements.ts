import type { ListedJobDto } from '@orchd/api';
import { escapeControls, isCleaningUp } from '@orchd/api/display';
import { html as litHtml, nothing, render, type TemplateResult } from 'lit-html';
import { keyed } from 'lit-html/directives/keyed.js';
import { mayOperate } from '../data/api.js';
import { dateTime, fromNow } from './format.js';
import { awaitedBy, STATES, WAIT_LABELS, type State } from './states.js';

export { nothing, render, type TemplateResult };

/** lit-html's template tag, which also escapes invisible characters in every string. All views use it, so none can forget to. */
export function html(strings: TemplateStringsArray, ...values: unknown[]): TemplateResult {
  return litHtml(strings, ...values.map(visible));
}

function visible(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(visible);
  // Line breaks and tabs are harmless on a page.
  return typeof value === 'string' ? value.replace(/[^\t\r\n]+/g, (line) => escapeControls(line)) : value;
}

export type Content = TemplateResult | string | number | typeof nothing | null;

/** Runs an action, reports its failure and refreshes the page. */
export type Perform = (work: () => Promise<unknown>) => void;

export function icon(name: string): TemplateResult {
  return html`<svg class="i" aria-hidden="true"><use href=${`#i-${name}`}></use></svg>`;
}

/** A state always appears with the same icon, colour and label. */
export function stateMark(state: State, text: Content = STATES[state].label): TemplateResult {
  return mark(STATES[state].tone, text);
}

/** Like `stateMark`, but it shows whether a job is cleaning up, or waits for a slot, its children or a signal. */
export function jobMark(job: ListedJobDto, wrap: (label: string) => Content = (label) => label): TemplateResult {
  const { state } = job;
  const waitsFor = awaitedBy(job);
  if (isCleaningUp(job)) return mark('waiting', wrap('Cleaning up'));
  return waitsFor === undefined ? stateMark(state, wrap(STATES[state].label)) : mark('waiting', wrap(WAIT_LABELS[waitsFor]));
}

export function mark(tone: string, text: Content): TemplateResult {
  return html`<span class="st ${tone}">${icon(tone)}${text}</span>`;
}

export function relativeTime(at: number, now: number): TemplateResult {
  return html`<time title=${dateTime(at)}>${fromNow(at, now)}</time>`;
}

/** Adds context for screen readers that sighted users get from the layout. */
export function screenReaderText(text: string): TemplateResult {
  return html`<span class="sr">${text}</span>`;
}

export function heading(title: Content, aside: Content, id?: string): TemplateResult {
  return html`<div class="head">
    <h2 id=${id ?? nothing}>${title}</h2>
    ${aside}
  </div>`;
}

/**
 * @param columns the CSS classes of each column, by its label
 * @param actions the hidden label of a last column with buttons
 */
export function tableHead(columns: Readonly<Record<string, string>>, actions?: string): TemplateResult {
  return html`<thead>
    <tr>
      ${Object.entries(columns).map(([label, classes]) => html`<th class=${classes || nothing}>${label}</th>`)}
      ${actions === undefined ? nothing : html`<th class="act">${screenReaderText(actions)}</th>`}
    </tr>
  </thead>`;
}

export function facts(pairs: readonly (readonly [term: Content, value: Content])[]): TemplateResult {
  const items = pairs.map(
    ([term, value]) =>
      html`<dt>${term}</dt>
        <dd>${value}</dd>`,
  );
  return html`<dl class="facts">${items}</dl>`;
}

export function warningRow(columns: number, text: string): TemplateResult {
  return html`<tr class="warning">
    <td colspan=${columns}>${mark('waiting', 'Warning:')} ${text}</td>
  </tr>`;
}

export function button(text: Content, onClick: () => void, tone = ''): TemplateResult {
  return html`<button type="button" class="b ${tone}" @click=${onClick}>${text}</button>`;
}

/** A button that changes something. A viewer without the scope `operate` does not see it. */
export function actionButton(text: Content, onClick: () => void, tone = ''): Content {
  return mayOperate() ? button(text, onClick, tone) : nothing;
}

export function pauseButton(queue: string, isPaused: boolean, setPaused: (queue: string, paused: boolean) => void): Content {
  const label = isPaused ? 'Resume' : 'Pause';
  const text = html`${icon(isPaused ? 'running' : 'paused')}<span class="word">${label}</span>${screenReaderText(` ${queue}`)}`;
  return actionButton(text, () => setPaused(queue, !isPaused), 'bare');
}

export function bar(percent: number, note: string | null, name: string): TemplateResult {
  return html`<span class="bar" role="progressbar" aria-label=${name} aria-valuenow=${Math.round(percent)}
      ><i .style=${`width:${percent}%`}></i></span
    >${Math.round(percent)}% <small>${note}</small>`;
}

const SHOWN_MS = 8000;
let timer = 0;

export interface ToastAction {
  readonly label: string;
  readonly run?: () => void;
}

/** Shows a message at the bottom of the page. It disappears after a few seconds unless `stays` is set. Null removes the message. */
export function toast(text: string | null, action?: ToastAction, stays = false): void {
  const container = document.querySelector<HTMLElement>('#say')!;
  clearTimeout(timer);
  const clear = (): void => {
    render(nothing, container);
  };
  if (text === null) return clear();
  const onClick = () => {
    clear();
    action?.run?.();
  };
  // A focused "Undo" must not be reused for another message. A message that stays reports progress, so its button keeps the focus.
  const offer = action
    ? keyed(stays ? action.label : action, html`<button type="button" @click=${onClick}>${action.label}</button>`)
    : nothing;
  render(
    html`<p>${text}</p>
      ${offer}`,
    container,
  );
  if (!stays) timer = window.setTimeout(clear, SHOWN_MS);
}

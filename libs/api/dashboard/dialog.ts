import { html, nothing, render, type TemplateResult } from 'lit-html';
import type { Verb } from './states.js';
import { count, jobs, span } from './words.js';

/** How a retry of many goes about it. */
export interface Pace {
  readonly most?: number;
  readonly perSecond?: number;
  /** The paused queue is resumed first. */
  readonly resumes?: boolean;
}

const FEW = 10;
const USUAL_RATE = 20;

/**
 * Asks before what cannot be taken back, and how many at once are to run again. Resolves with null where the answer is no.
 *
 * @param paused the queue of jobs that are to run again, if it is paused
 */
export function ask(verb: Verb, total: number | null, paused?: string): Promise<Pace | null> {
  const dialog = document.querySelector<HTMLDialogElement>('#ask')!;
  const isMany = verb === 'retry' && (total === null || total > FEW);
  let rate = USUAL_RATE;
  return new Promise((resolve) => {
    const setRate = (value: number) => {
      rate = value;
      draw();
    };
    const draw = () => render(isMany ? howToRetry(total, paused, rate, setRate) : areYouSure(verb, total, paused), dialog);
    dialog.onclose = () => {
      render(nothing, dialog);
      const paces: Record<string, Pace> = { few: { most: FEW }, slowly: { perSecond: rate }, all: {}, resume: { resumes: true } };
      resolve(paces[dialog.returnValue] ?? null);
    };
    dialog.returnValue = '';
    draw();
    dialog.showModal();
  });
}

const WORDS: Readonly<Record<Verb, string>> = { retry: 'Retry', run: 'Run', cancel: 'Cancel', delete: 'Delete' };
const CONSEQUENCES: Readonly<Record<Verb, string>> = {
  retry: 'They get all their attempts again.',
  run: 'They do not wait for their time any more.',
  cancel: 'What runs is told to stop, the rest never begins.',
  delete: 'Payloads, errors and results go too. This cannot be undone.',
};

const waitsFor = (paused: string): string => `${paused} is paused: they wait until you resume it.`;

function areYouSure(verb: Verb, total: number | null, paused?: string): TemplateResult {
  const what = `${WORDS[verb]} ${total === null ? 'all that match' : jobs(total)}`;
  return html`<form method="dialog">
    <h1 id="ask-h">${what}?</h1>
    <p>${CONSEQUENCES[verb]} ${paused ? waitsFor(paused) : nothing}</p>
    <div class="row">
      <button class="b ${verb === 'retry' || verb === 'run' ? 'main' : 'risk'}" value="all">${what}</button>
      <button class="b" value="" autofocus>${total === 1 ? 'Keep it' : 'Keep them'}</button>
    </div>
  </form>`;
}

/** Each way is one click. */
function howToRetry(total: number | null, paused: string | undefined, rate: number, setRate: (rate: number) => void): TemplateResult {
  const all = total === null ? 'all' : count(total);
  const lasts = total === null ? '' : `About ${span((total / rate) * 1000)}; keep this page open until then.`;
  const type = (event: InputEvent) => setRate(Math.max(1, Number((event.target as HTMLInputElement).value) || 1));
  // Enter would press the first button of the form.
  const enter = (event: KeyboardEvent) => {
    if (event.key !== 'Enter') return;
    event.preventDefault();
    (event.target as Element).closest('dialog')!.close('slowly');
  };
  return html`<form method="dialog">
    <h1 id="ask-h">Retry ${total === null ? 'all that match' : jobs(total)}</h1>
    ${paused ? html`<p>${waitsFor(paused)}</p>` : nothing}
    <div class="way">
      <p><b>A test first</b><br /><small>The others stay dead until you come back.</small></p>
      <button class="b main" value="few">Retry ${FEW}</button>
    </div>
    <div class="way">
      <p>
        <b
          >At most
          <input type="number" .value=${String(rate)} min="1" max="10000" aria-label="Jobs per second" @input=${type} @keydown=${enter} />
          per second</b
        ><br /><small>${lasts}</small>
      </p>
      <button class="b" value="slowly">Retry ${all} slowly</button>
    </div>
    <div class="way">
      <p><b>At once</b><br /><small>As fast as the workers take them.</small></p>
      <button class="b" value="all">Retry ${all}</button>
    </div>
    ${
      paused
        ? html`<div class="way">
            <p><b>It is mended</b><br /><small>At once, together with all that waits in ${paused}.</small></p>
            <button class="b" value="resume">Resume and retry ${all}</button>
          </div>`
        : nothing
    }
    <button class="b" value="">Leave them</button>
  </form>`;
}

import type { JobDto } from '@orchd/api';
import { skippedText, type Skipped } from '../views/bulk.js';
import { html, nothing, render, type TemplateResult } from './elements.js';
import { VERB_LABELS, type Verb } from './states.js';
import { children, count, jobs, duration, shortId } from './format.js';

/** What the user is asked to confirm. */
export interface Question {
  readonly verb: Verb;
  /** How many jobs the action will change. */
  readonly total: number;
  /** The other jobs that match the filter, although the action does not apply to them. */
  readonly skipped?: Skipped;
  /** The conditions that select the jobs. */
  readonly filter?: readonly { readonly label: string; readonly value: string }[];
  /** The queue of the jobs, if it is paused. */
  readonly paused?: string;
}

/** How a bulk action proceeds. */
interface Pace {
  readonly limit?: number;
  readonly perSecond?: number;
  /** Whether to resume the paused queue first. */
  readonly resumes?: boolean;
}

const TRIAL_SIZE = 10;
const DEFAULT_RATE = 20;

/** Asks the user to confirm an action and, for a large retry, to choose its pace. Resolves with null if the user declines. */
export async function ask(question: Question): Promise<Pace | null> {
  const isMany = question.verb === 'retry' && question.total > TRIAL_SIZE;
  let rate = DEFAULT_RATE;
  const setRate = (value: number) => {
    rate = value;
    render(howToRetry(question, rate, setRate), dialogElement());
  };
  const answer = await show(isMany ? howToRetry(question, rate, setRate) : areYouSure(question));
  const paces: Record<string, Pace> = { few: { limit: TRIAL_SIZE }, slowly: { perSecond: rate }, all: {}, resume: { resumes: true } };
  return paces[answer] ?? null;
}

/** Asks whether to cancel a parent's open children too. Resolves with null if the user declines. */
export async function askToCancelParent(open: number): Promise<{ children: boolean } | null> {
  const answer = await show(
    html`<form method="dialog">
      <h1 id="ask-h">Cancel this job?</h1>
      <p>It has ${children(open, 'open')}.</p>
      <div class="way">
        <p><b>With its children</b><br /><small>Their own open children are cancelled too.</small></p>
        <button class="b risk" value="children">Cancel all</button>
      </div>
      <div class="way">
        <p><b>Only this job</b><br /><small>Its children continue.</small></p>
        <button class="b" value="alone">Cancel 1 job</button>
      </div>
      <button class="b" value="" autofocus>Go back</button>
    </form>`,
  );
  return answer === '' ? null : { children: answer === 'children' };
}

export async function askToStopWaiting(open: number): Promise<boolean> {
  const answer = await show(
    html`<form method="dialog">
      <h1 id="ask-h">Stop waiting for ${children(open, 'open')}?</h1>
      <p>The job runs now, without their results. The children continue.</p>
      <div class="row">
        <button class="b risk" value="stop">Stop waiting</button>
        <button class="b" value="" autofocus>Go back</button>
      </div>
    </form>`,
  );
  return answer !== '';
}

/**
 * @param stillDead how many other children of these parents are dead
 * @param needsPage whether the page has to wait for the children, because a parent would not
 */
export async function askToRetryParents(parents: readonly JobDto[], stillDead: number, needsPage: boolean): Promise<boolean> {
  const isOne = parents.length === 1;
  const answer = await show(
    html`<form method="dialog">
      <h1 id="ask-h">Retry ${isOne ? 'the dead parent' : `${count(parents.length)} dead parents`} too?</h1>
      <dl class="facts">
        ${parents.map(
          ({ id, type }) =>
            html`<dt><bdi>${type}</bdi></dt>
              <dd><code>${shortId(id)}</code></dd>`,
        )}
      </dl>
      <p>
        A dead parent does not continue by itself. If you retry it, it keeps its saved steps and continues when its children have finished.
        ${needsPage ? 'Keep this page open until then.' : nothing}
      </p>
      ${stillDead > 0 ? html`<p><b>${children(stillDead, 'dead')} would remain, so a parent may die again.</b></p>` : nothing}
      <div class="row">
        <button class="b main" value="retry">Retry ${isOne ? 'the parent' : 'the parents'}</button>
        <button class="b" value="" autofocus>Not now</button>
      </div>
    </form>`,
  );
  return answer !== '';
}

export function dialogElement(): HTMLDialogElement {
  return document.querySelector<HTMLDialogElement>('#ask')!;
}

/** Resolves with the value of the button that closed the dialog, which is empty if it was dismissed. */
function show(form: TemplateResult): Promise<string> {
  const dialog = dialogElement();
  return new Promise((resolve) => {
    dialog.onclose = () => {
      render(nothing, dialog);
      resolve(dialog.returnValue);
    };
    dialog.returnValue = '';
    render(form, dialog);
    dialog.showModal();
  });
}

const CONSEQUENCES: Readonly<Record<Verb, string>> = {
  retry: 'Each job starts again with all of its attempts.',
  run: 'Each job becomes ready now instead of at its scheduled time. Group limits still apply, and parents keep waiting for their children.',
  cancel: 'Running jobs are asked to stop, and waiting jobs will not start. Children of these jobs continue.',
  delete: 'Payloads, errors and results are deleted too. This cannot be undone.',
};

const pausedNote = (paused: string): string => `${paused} is paused, so the jobs will wait until you resume it.`;

function filterList({ filter, skipped }: Question): TemplateResult | typeof nothing {
  if (filter === undefined) return nothing;
  return html`<dl class="facts">
      ${filter.map(
        ({ label, value }) =>
          html`<dt>${label}</dt>
            <dd><bdi>${value}</bdi></dd>`,
      )}
    </dl>
    <p>
      <small
        >Jobs that are added from now on are not included.${skipped?.size ? ` The count leaves out ${skippedText(skipped)}.` : ''}</small
      >
    </p>`;
}

function areYouSure(question: Question): TemplateResult {
  const { verb, total, paused } = question;
  const targets = jobs(total);
  const what = verb === 'run' ? `Run ${targets} now` : `${VERB_LABELS[verb]} ${targets}`;
  return html`<form method="dialog">
    <h1 id="ask-h">${what}?</h1>
    ${filterList(question)}
    <p>${CONSEQUENCES[verb]} ${paused && verb === 'retry' ? pausedNote(paused) : nothing}</p>
    <div class="row">
      <button class="b ${verb === 'retry' || verb === 'run' ? 'main' : 'risk'}" value="all">${what}</button>
      <button class="b" value="" autofocus>Go back</button>
    </div>
  </form>`;
}

/** Offers each pace as a single click. */
function howToRetry(question: Question, rate: number, setRate: (rate: number) => void): TemplateResult {
  const { total, paused } = question;
  const all = count(total);
  const estimate = `Takes about ${duration((total / rate) * 1000)}. Keep this page open.`;
  const type = (event: InputEvent) => setRate(Math.max(1, Math.floor(Number((event.target as HTMLInputElement).value)) || 1));
  // By default, Enter would press the form's first button.
  const enter = (event: KeyboardEvent) => {
    if (event.key !== 'Enter') return;
    event.preventDefault();
    (event.target as Element).closest('dialog')!.close('slowly');
  };
  return html`<form method="dialog">
    <h1 id="ask-h">Retry ${jobs(total)}</h1>
    ${filterList(question)} ${paused ? html`<p>${pausedNote(paused)}</p>` : nothing}
    <div class="way">
      <p><b>Try a few first</b><br /><small>The other jobs stay as they are.</small></p>
      <button class="b main" value="few">Retry ${TRIAL_SIZE}</button>
    </div>
    <div class="way">
      <p>
        <b
          >At most
          <input type="number" .value=${String(rate)} min="1" max="10000" aria-label="Jobs per second" @input=${type} @keydown=${enter} />
          per second</b
        ><br /><small>${estimate}</small>
      </p>
      <button class="b" value="slowly">Retry ${all} slowly</button>
    </div>
    <div class="way">
      <p><b>All at once</b><br /><small>The jobs run as fast as the workers allow.</small></p>
      <button class="b" value="all">Retry ${all}</button>
    </div>
    ${
      paused
        ? html`<div class="way">
            <p><b>The cause is fixed</b><br /><small>Also starts the jobs that are waiting in ${paused}.</small></p>
            <button class="b" value="resume">Resume and retry ${all}</button>
          </div>`
        : nothing
    }
    <button class="b" value="">Go back</button>
  </form>`;
}

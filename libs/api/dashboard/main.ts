import type { JobDto, ListedJobDto } from '@orchd/api';
import { html, nothing, render, type TemplateResult } from 'lit-html';
import { isSameList, linkTo, listWith, readAddress, VIEWS, type Address } from './address.js';
import { call, forgetToken, hasToken, Refusal, rememberToken } from './api.js';
import { actOn, actOnAll, type Chosen } from './bulk.js';
import { ask } from './dialog.js';
import { load, type Figures } from './figures.js';
import { jobList, keepRows, searching, type ListActs, type Rows, type Selection } from './job-list.js';
import { jobPanel } from './job-panel.js';
import { say } from './message.js';
import { overview } from './overview.js';
import { button, icon } from './parts.js';
import { schedules } from './schedules.js';
import { signIn } from './sign-in.js';
import type { Verb } from './states.js';
import { findTrouble, isOfGroup, type ErrorGroup } from './trouble.js';
import { clock, jobs, span } from './words.js';
import { workers } from './workers.js';

const REFRESH_MS = 2000;
/** A long search is repeated after so many times as long as it took, so that an open page does not keep the storage busy. */
const SEARCH_REST = 20;
/** A screen reader reads each one aloud. */
const PROGRESS_MS = 1000;
const NONE: Selection = { ids: new Set(), isAll: false };

/** The last that came. It stays while the service does not answer. */
let shown: Figures | null = null;
let rows: Rows | null = null;
let selection = NONE;
let minute: number | null = null;
/** Why nothing newer is shown, in the service's words. */
let silence: string | null = null;
let needsToken = false;
/** The rows that are shown are those of another filter, and the search for the new ones takes a while. */
let isSearching = false;
/** Counts refreshes: the answer to an overtaken one is dropped. */
let latest = 0;
let timer = 0;

async function refresh(known: Figures | null = null): Promise<void> {
  clearTimeout(timer);
  const mine = ++latest;
  const address = readAddress(location.hash);
  let restMs = REFRESH_MS;
  const goOn = () => {
    if (mine !== latest) return false;
    isSearching = shown === null || !isSameList(shown.address, address);
    draw();
    return true;
  };
  try {
    const figures = await load(address, known, goOn);
    if (mine !== latest) return;
    restMs = Math.max(restMs, SEARCH_REST * figures.searchedMs);
    take(figures);
    silence = null;
    needsToken = false;
  } catch (error) {
    if (mine !== latest) return;
    needsToken = error instanceof Refusal && error.status === 401;
    silence = error instanceof Refusal ? error.message : 'orchd does not answer';
  }
  isSearching = false;
  if (!needsToken && !document.hidden) timer = window.setTimeout(() => void refresh(), restMs);
  draw();
}

function take(figures: Figures): void {
  const isSame = shown !== null && isSameList(shown.address, figures.address);
  if (!isSame) selection = NONE;
  rows = figures.page === null ? null : keepRows(isSame ? rows : null, figures.page);
  shown = figures;
}

function go(address: Address): void {
  location.hash = linkTo(address);
}

/** Does it, then shows what has become of it. */
async function act(work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (error) {
    say(error instanceof Refusal ? error.message : 'orchd does not answer; it may have been done');
  }
  await refresh();
}

function setPaused(queue: string, paused: boolean): void {
  void act(async () => {
    await call('POST', `queues/${encodeURIComponent(queue)}/${paused ? 'pause' : 'resume'}`);
    say(paused ? `${queue} is paused. Running jobs finish.` : `${queue} runs again`, {
      word: 'Undo',
      act: () => setPaused(queue, !paused),
    });
  });
}

const PAST: Readonly<Record<Verb, string>> = { retry: 'Retried', run: 'Started', cancel: 'Cancelled', delete: 'Deleted' };

/** With many jobs: asks, tells how far it is, and can be stopped. */
async function actOnMany(verb: Verb, chosen: Chosen, total: number | null, queue?: string): Promise<void> {
  const isPaused = shown?.queues.some((one) => one.queue === queue && one.paused) ?? false;
  const pace = await ask(verb, total, isPaused && verb === 'retry' ? queue : undefined);
  if (pace === null) return;
  const stop = new AbortController();
  const offer = { word: 'Stop', act: () => stop.abort() };
  const goal = total === null ? '' : ` of ${jobs(Math.min(total, pace.most ?? total))}`;
  let toldAt = -Infinity;
  const onProgress = (done: number) => {
    if (stop.signal.aborted || performance.now() - toldAt < PROGRESS_MS) return;
    toldAt = performance.now();
    say(`${PAST[verb]} ${done.toLocaleString('en-US')}${goal}…`, offer, true);
  };
  // It ends with the page, so the browser asks before that is left.
  const holdPage = (event: Event) => event.preventDefault();
  await act(async () => {
    if (pace.resumes) await call('POST', `queues/${encodeURIComponent(queue!)}/resume`);
    onProgress(0);
    addEventListener('beforeunload', holdPage);
    const done = await actOnAll(verb, chosen, { ...pace, signal: stop.signal, onProgress }).finally(() =>
      removeEventListener('beforeunload', holdPage),
    );
    say(`${PAST[verb]} ${jobs(done)}${stop.signal.aborted ? ', then stopped' : ''}`);
    selection = NONE;
    rows = null;
  });
}

async function actOnOne(verb: Verb, { id }: JobDto | ListedJobDto): Promise<void> {
  if ((verb === 'cancel' || verb === 'delete') && (await ask(verb, 1)) === null) return;
  await act(async () => {
    await actOn(verb, id);
    say(`${PAST[verb]} 1 job`);
  });
}

function retryGroup(group: ErrorGroup): void {
  const { queue, type, error, jobs: total } = group;
  const isMeant = isOfGroup(group, shown?.errors.errors ?? []);
  void actOnMany('retry', { query: { state: 'dead', queue, type, text: error }, isMeant }, total, queue);
}

const LIST_ACTS: ListActs = {
  search: (change) => go({ ...readAddress(location.hash), view: 'jobs', cursor: undefined, job: undefined, ...change }),
  select(ids, isSelected) {
    const chosen = new Set(selection.isAll ? (rows?.jobs.map(({ id }) => id) ?? []) : selection.ids);
    for (const id of ids)
      if (isSelected) chosen.add(id);
      else chosen.delete(id);
    selection = { ids: chosen, isAll: false };
    draw();
  },
  selectAll() {
    selection = { ids: new Set(), isAll: true };
    draw();
  },
  clear() {
    selection = NONE;
    draw();
  },
  showNewer() {
    rows = null;
    if (shown) take(shown);
    draw();
  },
  act(verb) {
    const { state, queue, type, text } = readAddress(location.hash);
    const { ids, isAll } = selection;
    void actOnMany(verb, isAll ? { query: { state, queue, type, text } } : { ids: [...ids] }, isAll ? null : ids.size, queue);
  },
};

/** Nothing moves between the press of a button and its release. */
let isPressed = false;
addEventListener('pointerdown', () => (isPressed = true));
for (const end of ['pointerup', 'pointercancel'])
  addEventListener(end, () => {
    isPressed = false;
    setTimeout(draw);
  });

function draw(): void {
  if (isPressed) return;
  document.body.classList.toggle('out', needsToken);
  const enter = (token: string) => {
    rememberToken(token);
    void refresh();
  };
  render(needsToken ? signIn(hasToken(), enter) : page(), document.querySelector<HTMLElement>('#main')!);
  render(rail(), document.querySelector<HTMLElement>('.rail')!);
  render(foot(), document.querySelector<HTMLElement>('.foot')!);
}

function page(): TemplateResult | typeof nothing {
  if (silence !== null && shown === null)
    return html`<div class="page">
      <h1>${silence}</h1>
      <p>This page asks again every two seconds.</p>
    </div>`;
  if (isSearching) return searching();
  if (shown === null) return nothing;
  const content = view(shown);
  if (silence === null) return content;
  return html`<div class="stale row" role="alert">
      <h1>${silence}</h1>
      <p>What you see is ${span(Date.now() - shown.now)} old. This page asks again by itself.</p>
      ${button('Try now', () => void refresh())}
    </div>
    <div inert>${content}</div>`;
}

function view(figures: Figures): TemplateResult {
  const { address, job, now } = figures;
  switch (address.view) {
    case 'overview':
      return overview(figures, minute, { setPaused, retry: retryGroup, readMinute });
    case 'workers':
      return workers(figures, (one) => void actOnOne('cancel', one));
    case 'schedules':
      return schedules(figures, (work) => void act(work));
    case 'jobs': {
      const panel =
        job === null
          ? nothing
          : jobPanel(job, linkTo({ ...address, job: undefined }), now, { act: (verb, one) => void actOnOne(verb, one), copy });
      return html`<div class="split ${job === null ? '' : 'has'}">
        ${jobList(figures, rows ?? keepRows(null, figures.page!), selection, LIST_ACTS)} ${panel}
      </div>`;
    }
  }
}

function readMinute(at: number | null): void {
  if (at === minute) return;
  minute = at;
  draw();
}

function copy(text: string): void {
  // On plain HTTP a page has no clipboard.
  if (!isSecureContext) return say(text);
  navigator.clipboard.writeText(text).then(
    () => say('Copied. The token is not in it: set ORCHD_TOKEN first.'),
    () => say(text),
  );
}

function rail(): TemplateResult {
  const { view: current } = readAddress(location.hash);
  const count = shown === null ? 0 : findTrouble(shown).length;
  document.title = count > 0 ? `(${count}) orchd` : 'orchd';
  return html`<span class="mark">orchd</span> ${VIEWS.map(
      (name) =>
        html`<a href=${linkTo({ view: name })} aria-current=${name === current ? 'page' : nothing}>
          ${icon(name)}${name[0]!.toUpperCase() + name.slice(1)}
          ${name === 'overview' && count > 0 ? html`<b>${count}<span class="sr"> problems</span></b>` : nothing}
        </a>`,
    )}`;
}

function foot(): TemplateResult | typeof nothing {
  if (shown === null) return nothing;
  const { storage, uptime_s: uptime } = shown.stats;
  const leave = () => {
    forgetToken();
    shown = null;
    void refresh();
  };
  return html`<span>storage ${storage.kind}, ${storage.durability}</span><span>up for ${span(uptime * 1000)}</span
    ><span>as of ${clock(shown.now)}</span> ${hasToken() ? button('Sign out', leave, 'bare') : nothing}`;
}

addEventListener('hashchange', () => {
  // The panel closes and opens at once; what must be asked for comes a moment later.
  void refresh(shown).then(() => document.querySelector<HTMLElement>('#job-h')?.focus({ preventScroll: true }));
  draw();
});
addEventListener('keydown', (event) => {
  const isTyping = event.target instanceof Element && event.target.closest('input, select, dialog') !== null;
  if (event.key === '/' && !isTyping) {
    event.preventDefault();
    const field = () => document.querySelector<HTMLInputElement>('[name=text]');
    if (field()) return void field()!.focus();
    go({ view: 'jobs' });
    void refresh().then(() => field()?.focus());
  }
  if (event.key === 'Escape' && shown?.address.job && !document.querySelector<HTMLDialogElement>('#ask')!.open) {
    const { job } = shown.address;
    location.hash = listWith(shown.address, { cursor: shown.address.cursor });
    document.querySelector<HTMLElement>(`a[href*="${encodeURIComponent(job)}"]`)?.focus();
  }
});
document.querySelector('.skip')!.addEventListener('click', () => document.querySelector<HTMLElement>('#main')!.focus());
document.addEventListener('visibilitychange', () => void (document.hidden || refresh()));
await refresh();

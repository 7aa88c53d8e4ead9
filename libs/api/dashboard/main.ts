import type { ErrorGroupDto, JobDto, ListedJobDto } from '@orchd/api';
import { html, nothing, render, type TemplateResult } from './html.js';
import { filtersOf, isSameList, linkTo, listWith, readAddress, VIEWS, type Address } from './address.js';
import { call, clearToken, hasToken, ApiError, rememberToken, type Query } from './api.js';
import { actOn, actOnAll, type Targets } from './bulk.js';
import { ask, askToCancelParent, askToStopWaiting } from './dialog.js';
import { load, type PageData } from './page-data.js';
import { jobList, keepRows, searching, type ListActions, type Rows, type Selection } from './job-list.js';
import { jobPanel } from './job-panel.js';
import { toast } from './toast.js';
import { overview } from './overview.js';
import { button, icon } from './elements.js';
import { schedules } from './schedules.js';
import { signIn } from './sign-in.js';
import type { Verb } from './states.js';
import { findProblems, groupMatcher } from './problems.js';
import { clock, jobs, duration } from './format.js';
import { workers } from './workers.js';

const REFRESH_MS = 2000;
/** After a slow search, the page waits this many times its duration before refreshing, so that it does not keep the storage busy. */
const SEARCH_BACKOFF = 20;
/** Progress messages are throttled, because screen readers announce each one. */
const PROGRESS_MS = 1000;
const NONE: Selection = { ids: new Set(), isAll: false };

/** The latest data. It stays on the page while the service is unreachable. */
let shown: PageData | null = null;
let rows: Rows | null = null;
let selection = NONE;
let minute: number | null = null;
/** Why the last refresh failed. */
let refreshError: string | null = null;
let needsToken = false;
/** Whether a slow search for a new filter is in progress. */
let isSearching = false;
/** Numbers the refreshes, so that the response to an outdated one is dropped. */
let latest = 0;
let timer = 0;

async function refresh(known: PageData | null = null): Promise<void> {
  clearTimeout(timer);
  const mine = ++latest;
  const address = readAddress(location.hash);
  let delayMs = REFRESH_MS;
  const shouldContinue = () => {
    if (mine !== latest) return false;
    isSearching = shown === null || !isSameList(shown.address, address);
    draw();
    return true;
  };
  try {
    const data = await load(address, known, shouldContinue);
    if (mine !== latest) return;
    delayMs = Math.max(delayMs, SEARCH_BACKOFF * data.searchedMs);
    accept(data);
    refreshError = null;
    needsToken = false;
  } catch (error) {
    if (mine !== latest) return;
    needsToken = error instanceof ApiError && error.status === 401;
    refreshError = error instanceof ApiError ? error.message : 'orchd is not responding';
  }
  isSearching = false;
  if (!needsToken && !document.hidden) timer = window.setTimeout(() => void refresh(), delayMs);
  draw();
}

function accept(data: PageData): void {
  const isSame = shown !== null && isSameList(shown.address, data.address);
  if (!isSame) selection = NONE;
  rows = data.page === null ? null : keepRows(isSame ? rows : null, data.page);
  shown = data;
}

function go(address: Address): void {
  location.hash = linkTo(address);
}

/** Runs an action, reports its failure and refreshes the page. */
async function perform(work: () => Promise<void>): Promise<void> {
  try {
    await work();
  } catch (error) {
    toast(error instanceof ApiError ? error.message : 'orchd is not responding. The action may or may not have been applied.');
  }
  await refresh();
}

function setPaused(queue: string, paused: boolean): void {
  void perform(async () => {
    await call('POST', `queues/${encodeURIComponent(queue)}/${paused ? 'pause' : 'resume'}`);
    toast(paused ? `Paused ${queue}. Running jobs will finish.` : `Resumed ${queue}`, {
      label: 'Undo',
      run: () => setPaused(queue, !paused),
    });
  });
}

const PAST_TENSE: Readonly<Record<Verb, string>> = { retry: 'Retried', run: 'Started', cancel: 'Cancelled', delete: 'Deleted' };

/** Confirms a bulk action, then runs it with a progress message and a stop button. */
async function actOnMany(verb: Verb, targets: Targets, total: number | null, queue?: string): Promise<void> {
  const isPaused = shown?.queues.some((one) => one.queue === queue && one.paused) ?? false;
  const pace = await ask(verb, total, isPaused && verb === 'retry' ? queue : undefined);
  if (pace === null) return;
  const stop = new AbortController();
  const stopAction = { label: 'Stop', run: () => stop.abort() };
  const goal = total === null ? '' : ` of ${jobs(Math.min(total, pace.limit ?? total))}`;
  let reportedAt = -Infinity;
  const onProgress = (done: number) => {
    if (stop.signal.aborted || performance.now() - reportedAt < PROGRESS_MS) return;
    reportedAt = performance.now();
    toast(`${PAST_TENSE[verb]} ${done.toLocaleString('en-US')}${goal}…`, stopAction, true);
  };
  // The action runs in this page, so the browser should ask before leaving it.
  const holdPage = (event: Event) => event.preventDefault();
  await perform(async () => {
    if (pace.resumes) await call('POST', `queues/${encodeURIComponent(queue!)}/resume`);
    onProgress(0);
    addEventListener('beforeunload', holdPage);
    const outcome = await actOnAll(verb, targets, { ...pace, signal: stop.signal, onProgress }).finally(() =>
      removeEventListener('beforeunload', holdPage),
    );
    toast(`${PAST_TENSE[verb]} ${jobs(outcome.done)}${stop.signal.aborted ? ', then stopped' : ''}${stillWaiting(outcome.waiting)}`);
    selection = NONE;
    rows = null;
  });
}

function stillWaiting(waiting: number): string {
  return waiting === 0 ? '' : `. ${jobs(waiting)} must still wait for a slot or for children.`;
}

async function actOnOne(verb: Verb, job: ListedJobDto & Pick<JobDto, 'child_counts'>): Promise<void> {
  const query = await confirmOne(verb, job);
  if (query === null) return;
  await perform(async () => {
    if (query.children) toast('Cancelling the job and its children…', undefined, true);
    const { waits_for: waitsFor } = await actOn(verb, job.id, query);
    if (waitsFor !== undefined)
      toast(waitsFor === 'group' ? 'The job is due, and waits for a slot in its group' : 'The job waits for its children');
    else toast(query.children ? 'Cancelled the job and its open children' : `${PAST_TENSE[verb]} 1 job`);
  });
}

/** Resolves with the query parameters of the action, or with null if the user declines. */
async function confirmOne(verb: Verb, job: Pick<JobDto, 'waits_for' | 'child_counts'>): Promise<Query | null> {
  const open = job.child_counts?.open ?? 0;
  if (verb === 'retry') return {};
  if (verb === 'run') {
    if (job.waits_for !== 'children') return { keep_waiting: 'true' };
    return (await askToStopWaiting(open)) ? {} : null;
  }
  if (verb === 'delete' || open === 0) return (await ask(verb, 1)) && {};
  const choice = await askToCancelParent(open);
  return choice && { children: choice.children ? 'true' : undefined };
}

function retryGroup(group: ErrorGroupDto): void {
  const { queue, type, error, jobs: total } = group;
  const matches = groupMatcher(group, shown?.errors.errors ?? []);
  void actOnMany('retry', { query: { state: 'dead', queue, type, text: error }, matches }, total, queue);
}

const LIST_ACTIONS: ListActions = {
  search: (change) => (location.hash = listWith(readAddress(location.hash), change)),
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
    if (shown) accept(shown);
    draw();
  },
  act(verb) {
    const address = readAddress(location.hash);
    const { ids, isAll } = selection;
    void actOnMany(verb, isAll ? { query: filtersOf(address) } : { ids: [...ids] }, isAll ? null : ids.size, address.queue);
  },
};

/** Rendering pauses while a pointer is down, so a button cannot move away in the middle of a click. */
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
  if (refreshError !== null && shown === null)
    return html`<div class="page">
      <h1>${refreshError}</h1>
      <p>This page retries every two seconds.</p>
    </div>`;
  if (isSearching) return searching();
  if (shown === null) return nothing;
  const content = view(shown);
  if (refreshError === null) return content;
  return html`<div class="stale row" role="alert">
      <h1>${refreshError}</h1>
      <p>The data below is ${duration(Date.now() - shown.now)} old. This page retries automatically.</p>
      ${button('Try now', () => void refresh())}
    </div>
    <div inert>${content}</div>`;
}

function view(data: PageData): TemplateResult {
  const { address, job } = data;
  switch (address.view) {
    case 'overview':
      return overview(data, minute, { setPaused, retry: retryGroup, readMinute });
    case 'workers':
      return workers(data, (one) => void actOnOne('cancel', one));
    case 'schedules':
      return schedules(data, (work) => void perform(work));
    case 'jobs': {
      const panel = job === null ? nothing : jobPanel(job, data, { act: (verb, one) => void actOnOne(verb, one), copy });
      return html`<div class="split ${job === null ? '' : 'has'}">
        ${jobList(data, rows ?? keepRows(null, data.page!), selection, LIST_ACTIONS)} ${panel}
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
  // The clipboard is not available over plain HTTP.
  if (!isSecureContext) return toast(text);
  navigator.clipboard.writeText(text).then(
    () => toast('Copied. Set ORCHD_TOKEN before you run it.'),
    () => toast(text),
  );
}

function rail(): TemplateResult {
  const { view: current } = readAddress(location.hash);
  const count = shown === null ? 0 : findProblems(shown).length;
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
    clearToken();
    shown = null;
    void refresh();
  };
  return html`<span>storage ${storage.kind}, ${storage.durability}</span><span>up for ${duration(uptime * 1000)}</span
    ><span>as of ${clock(shown.now)}</span> ${hasToken() ? button('Sign out', leave, 'bare') : nothing}`;
}

addEventListener('hashchange', () => {
  // The navigation is redrawn immediately, and the data follows when it has loaded.
  void refresh(shown).then(() => document.querySelector<HTMLElement>('#job-h')?.focus({ preventScroll: true }));
  draw();
});
addEventListener('keydown', (event) => {
  const isTyping = event.target instanceof Element && event.target.closest('input, select, dialog') !== null;
  if (event.key === '/' && !isTyping) {
    event.preventDefault();
    const field = () => document.querySelector<HTMLInputElement>('[name=text]');
    if (field()) field()!.focus();
    else {
      go({ view: 'jobs' });
      void refresh().then(() => field()?.focus());
    }
  }
  if (event.key === 'Escape' && shown?.address.job && !document.querySelector<HTMLDialogElement>('#ask')!.open) {
    const { job } = shown.address;
    location.hash = listWith(shown.address, { cursor: shown.address.cursor });
    document.querySelector<HTMLElement>(`a[href*="${encodeURIComponent(job)}"]`)?.focus();
  }
});
document.querySelector('.skip')!.addEventListener('click', () => document.querySelector<HTMLElement>('#main')!.focus());
document.addEventListener('visibilitychange', () => {
  if (!document.hidden) void refresh();
});
await refresh();

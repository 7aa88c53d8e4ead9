import type { ActivityDto } from '@orchd/api';
import { html, nothing, type TemplateResult } from 'lit-html';
import type { Content } from './parts.js';
import { clockMinute, count, span } from './words.js';

const MINUTE_MS = 60_000;
const HEIGHT = 72;

interface Chart {
  readonly series: 'done' | 'died' | 'longest_wait_ms';
  readonly name: string;
  readonly look: string;
  /** The chart's top is never lower: a single failure is no mountain. */
  readonly least: number;
  readonly say: (value: number) => string;
}
const CHARTS: readonly Chart[] = [
  { series: 'done', name: 'Done per minute', look: 'done', least: 10, say: count },
  { series: 'died', name: 'Died per minute', look: 'dead', least: 10, say: count },
  { series: 'longest_wait_ms', name: 'Longest wait', look: 'waiting', least: 10_000, say: span },
];

/** Three charts on one axis of time with one line through them, so that cause and effect stand above each other. */
export function lastHour(
  activity: ActivityDto,
  minute: number | null,
  read: (minute: number | null) => void,
  picker: Content,
  hasWorkers: boolean,
): TemplateResult {
  const length = activity.done.length;
  const shown = minute ?? length - 1;
  const at = activity.from + shown * MINUTE_MS;
  const begins = failureBegins(activity.died);
  const move = (event: PointerEvent) => {
    const box = (event.currentTarget as Element).querySelector('.over')!.getBoundingClientRect();
    const part = (event.clientX - box.left) / box.width;
    read(part >= 0 && part < 1 ? Math.floor(part * length) : null);
  };
  const step = (event: KeyboardEvent) => {
    const by = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (by !== undefined) read(Math.min(length - 1, Math.max(0, shown + by)));
  };
  return html`<section aria-labelledby="h-hour">
    <div class="head">
      <h2 id="h-hour">Last hour</h2>
      ${picker}
      <small aria-live="polite">${clockMinute(at)}${minute === null ? ', now' : ''}</small>
    </div>
    <div
      class="hour"
      tabindex="0"
      role="group"
      aria-label="Charts. Arrow keys read single minutes."
      @pointermove=${move}
      @pointerleave=${() => read(null)}
      @keydown=${step}
    >
      ${CHARTS.map((chart) => drawChart(chart, activity[chart.series], shown))}
      <div class="over">
        ${begins === null ? nothing : markAt(begins, length, `${clockMinute(activity.from + begins * MINUTE_MS)} jobs begin to die`)}
        ${minute === null ? nothing : html`<i class="at" .style=${`left:${((minute + 0.5) / length) * 100}%`}></i>`}
      </div>
      <div class="axis" aria-hidden="true">
        ${[0, 15, 30, 45].map((past) => html`<small>${clockMinute(activity.from + past * MINUTE_MS)}</small>`)}<small>now</small>
      </div>
    </div>
    ${hasWorkers ? nothing : html`<p><small>This process has no workers. What is done and dies in others is in their metrics, not here.</small></p>`}
  </section>`;
}

function drawChart({ name, look, least, say }: Chart, values: readonly number[], shown: number): TemplateResult {
  const peak = Math.max(...values);
  const top = Math.max(peak, least) * 1.08;
  const steps = values.map((value, index) => `V${((1 - value / top) * (HEIGHT - 1)).toFixed(1)}H${index + 1}`).join('');
  const now = say(values[shown] ?? 0);
  const most = `peak ${say(peak)}`;
  return html`<div class="chart ${look}">
    <div><small>${name}</small> <b>${now}</b> <small>${most}</small></div>
    <svg
      viewBox="0 0 ${values.length} ${HEIGHT}"
      preserveAspectRatio="none"
      role="img"
      aria-label="${name} in the last hour: ${now}, ${most}"
    >
      <path d="M-1 ${HEIGHT + 1}${steps}H${values.length + 1}V${HEIGHT + 1}"></path>
    </svg>
  </div>`;
}

function markAt(minute: number, length: number, text: string): TemplateResult {
  const side = minute * 2 < length ? 'left' : '';
  return html`<i .style=${`left:${(minute / length) * 100}%`}><span class=${side}>${text}</span></i>`;
}

/** The minute with which a stretch of deaths begins that still goes on, or has just ended; null where little dies. */
export function failureBegins(died: readonly number[]): number | null {
  const total = died.reduce((sum, value) => sum + value, 0);
  if (total < 10) return null;
  const usual = total / died.length;
  const begin = died.findIndex((value) => value > usual);
  const before = died.slice(0, begin).reduce((sum, value) => sum + value, 0);
  return begin > 0 && before <= total / 10 ? begin : null;
}

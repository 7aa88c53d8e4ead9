import type { ActivityDto } from '@orchd/api';
import { heading, html, nothing, type Content, type TemplateResult } from './elements.js';
import { clockMinute, count, duration } from './format.js';

const MINUTE_MS = 60_000;
const HEIGHT = 72;

interface Chart {
  readonly series: 'done' | 'died' | 'longest_wait_ms';
  readonly name: string;
  readonly tone: string;
  /** The smallest top of the scale, so that a single failure does not look like a spike. */
  readonly minTop: number;
  readonly format: (value: number) => string;
}
const CHARTS: readonly Chart[] = [
  { series: 'done', name: 'Done per minute', tone: 'done', minTop: 10, format: count },
  { series: 'died', name: 'Died per minute', tone: 'dead', minTop: 10, format: count },
  { series: 'longest_wait_ms', name: 'Longest wait', tone: 'waiting', minTop: 10_000, format: duration },
];

/** Draws three charts with a shared time axis and cursor, so that cause and effect line up. */
export function lastHour(
  activity: ActivityDto | null,
  minute: number | null,
  read: (minute: number | null) => void,
  picker: Content,
): TemplateResult {
  if (activity === null)
    return html`<section class="pending">
      ${heading('Last hour', picker)}
      <p><small>The figures have not been loaded yet.</small></p>
    </section>`;
  const { known } = activity;
  // A wait can be measured without workers, so only a zero is in doubt.
  const valuesOf = ({ series }: Chart) => activity[series].map((value, index) => (value === 0 && known?.[index] === false ? null : value));
  const length = activity.done.length;
  const shown = minute ?? length - 1;
  const at = activity.from + shown * MINUTE_MS;
  const failureStart = findFailureStart(activity.died, known);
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
    ${heading('Last hour', html`${picker} <small aria-live="polite">${clockMinute(at)}${minute === null ? ', this minute so far' : ''}</small>`, 'h-hour')}
    <div
      class="hour"
      tabindex="0"
      role="group"
      aria-label="Charts. Use the arrow keys to select a minute."
      @pointermove=${move}
      @pointerleave=${() => read(null)}
      @keydown=${step}
    >
      ${CHARTS.map((chart) => drawChart(chart, valuesOf(chart), shown))}
      <div class="over">
        ${failureStart === null ? nothing : markAt(failureStart, length, `${clockMinute(activity.from + failureStart * MINUTE_MS)} jobs start dying`)}
        ${minute === null ? nothing : html`<i class="at" .style=${`left:${((minute + 0.5) / length) * 100}%`}></i>`}
      </div>
      <div class="axis" aria-hidden="true">
        ${[0, 15, 30, 45].map((past) => html`<small>${clockMinute(activity.from + past * MINUTE_MS)}</small>`)}<small>now</small>
      </div>
    </div>
    ${known?.includes(false) ? html`<p><small>Grey minutes are unknown, because no process with workers reported on them.</small></p>` : nothing}
    ${activity.process === 'fleet' ? nothing : html`<p><small>This storage cannot share figures, so they cover only the process that responded.</small></p>`}
  </section>`;
}

/** Draws each run of known minutes as one shape, and shades the unknown minutes, which are null. */
function drawChart({ name, tone, minTop, format }: Chart, values: readonly (number | null)[], shown: number): TemplateResult {
  const peak = Math.max(...values.map((value) => value ?? 0));
  const top = Math.max(peak, minTop) * 1.08;
  const step = (value: number | null, index: number) => {
    if (value === null) return '';
    const start = values[index - 1] == null ? `M${index} ${HEIGHT + 1}` : '';
    return `${start}V${((1 - value / top) * (HEIGHT - 1)).toFixed(1)}H${index + 1}${values[index + 1] == null ? `V${HEIGHT + 1}` : ''}`;
  };
  const gaps = values.map((value, index) => (value === null ? `M${index} 4h1V${HEIGHT}h-1z` : '')).join('');
  const now = values[shown] == null ? 'unknown' : format(values[shown]);
  const peakText = values.every((value) => value === null) ? '' : `peak ${format(peak)}`;
  return html`<div class="chart ${tone}">
    <div><small>${name}</small> <b>${now}</b> <small>${peakText}</small></div>
    <svg
      viewBox="0 0 ${values.length} ${HEIGHT}"
      preserveAspectRatio="none"
      role="img"
      aria-label="${name} in the last hour: ${now}, ${peakText}"
    >
      <path class="unknown" d=${gaps}></path>
      <path d=${values.map(step).join('')}></path>
    </svg>
  </div>`;
}

function markAt(minute: number, length: number, text: string): TemplateResult {
  const side = minute * 2 < length ? 'left' : '';
  return html`<i .style=${`left:${(minute / length) * 100}%`}><span class=${side}>${text}</span></i>`;
}

/** Returns the minute in which a burst of dead jobs started, or null if few jobs died or they died at a steady rate. */
export function findFailureStart(died: readonly number[], known?: readonly boolean[]): number | null {
  const total = died.reduce((sum, value) => sum + value, 0);
  if (total < 10) return null;
  const usual = total / died.length;
  const start = died.findIndex((value) => value > usual);
  const before = died.slice(0, start).reduce((sum, value) => sum + value, 0);
  // Jobs may already have been dying in an unknown minute.
  return start > 0 && known?.[start - 1] !== false && before <= total / 10 ? start : null;
}

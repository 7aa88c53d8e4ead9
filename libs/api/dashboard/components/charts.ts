import type { ActivityDto, TypeFiguresDto } from '@orchd/api';
import { processCount } from '@orchd/api/problems';
import { html, nothing, type TemplateResult } from './elements.js';
import { clockMinute, count, duration } from './format.js';
import { periodLabel, timeTicks } from './time-axis.js';

const MINUTE_MS = 60_000;
const PERIOD_NAMES: Readonly<Record<number, string>> = { [MINUTE_MS]: 'minute', [60 * MINUTE_MS]: 'hour' };
const HEIGHT = 72;
/** A label that starts further along the axis would be cut off. */
const LAST_LABEL = 0.91;

/** The period that the user has selected. If it is null, the charts report the current period. */
export interface Cursor {
  readonly index: number | null;
  readonly moveTo: (index: number | null) => void;
}

interface Chart {
  readonly name: string;
  readonly tone: string;
  /** A run time is null in a period without runs. */
  readonly values: readonly (number | null)[];
  /** The smallest top of the scale, so that a single failure does not look like a spike. */
  readonly minTop: number;
  readonly format: (value: number) => string;
}

const COUNT = { minTop: 10, format: count };
/** A steady run time stays at the bottom of its chart, so that only a large change stands out. */
const RUN_TIME_HEADROOM = 5;

function runTime(name: string, values: Chart['values'] = []): Chart {
  const shortest = Math.min(...values.filter((ms) => ms !== null));
  return { name, tone: 'running', values, minTop: RUN_TIME_HEADROOM * shortest, format: (ms) => `≤\u00a0${duration(ms)}` };
}

function totals(activity: ActivityDto): Chart[] {
  return [
    { ...COUNT, name: 'Jobs done', tone: 'done', values: activity.done },
    { ...COUNT, name: 'Failed runs', tone: 'failed', values: activity.failed ?? [] },
    { ...COUNT, name: 'Jobs died', tone: 'dead', values: activity.died },
    { name: 'Longest wait', tone: 'waiting', values: activity.longest_wait_ms, minTop: 10_000, format: duration },
    runTime('Run time, median', activity.p50_ms),
    runTime('Run time, p95', activity.p95_ms),
  ];
}

/**
 * Draws charts with a shared time axis and cursor, so that cause and effect line up.
 *
 * @param types have charts of their own, because the combined percentiles hide a rare type that has become slower
 */
export function charts(activity: ActivityDto, types: readonly TypeFiguresDto[], { index, moveTo }: Cursor): TemplateResult {
  const { from, known = [], starts = [], period_ms: periodMs = MINUTE_MS } = activity;
  const { length } = activity.done;
  const last = length - 1;
  const shown = Math.min(index ?? last, last);
  const labelOf = (period: number) => periodLabel(from + period * periodMs, periodMs);
  const draw = (chart: Chart) => drawChart(chart, known, shown, labelOf);
  const ticks = timeTicks(from, length * periodMs);
  const axis = html`<div class="axis" aria-hidden="true">
    ${ticks.map(({ position, label }) => (position > LAST_LABEL ? nothing : html`<small .style=${leftAt(position)}>${label}</small>`))}
  </div>`;
  const combined = totals(activity);
  const byType = types.flatMap(({ type, p50_ms_by_period: values }) => (values ? runTime(type, values) : []));
  const failureStart = periodMs === MINUTE_MS ? findFailureStart(activity.died, known) : null;
  const point = (event: PointerEvent) => {
    const box = (event.currentTarget as Element).querySelector('.over')!.getBoundingClientRect();
    const part = (event.clientX - box.left) / box.width;
    moveTo(part >= 0 && part < 1 ? Math.floor(part * length) : null);
  };
  const leave = ({ pointerType }: PointerEvent) => {
    // A finger leaves as soon as it is lifted, before the values have been read.
    if (pointerType !== 'touch') moveTo(null);
  };
  const step = (event: KeyboardEvent) => {
    const to = { ArrowLeft: shown - 1, ArrowRight: shown + 1, Home: 0, End: last }[event.key];
    if (to === undefined || event.altKey || event.metaKey) return;
    event.preventDefault();
    moveTo(Math.min(last, Math.max(0, to)));
  };
  const spoken = index === null ? [] : combined.map((chart) => `. ${chart.name}: ${valueText(chart, known, shown)}`);
  return html`<p class="legend">
      <small aria-live="polite" aria-atomic="true"
        ><b>${labelOf(shown)}</b>${shown === last ? ' so far' : ''}${starts[shown] ? `, ${processCount(starts[shown])} started` : ''}<span
          class="sr"
          >${spoken}</span
        ></small
      >
      <small>Counts per ${PERIOD_NAMES[periodMs] ?? duration(periodMs)}. ▼ marks a process start.</small>
    </p>
    <div
      class="charts"
      tabindex="0"
      role="group"
      aria-label="Charts. Use the arrow keys to select a period."
      @pointerdown=${point}
      @pointermove=${point}
      @pointerleave=${leave}
      @keydown=${step}
    >
      ${combined.map(draw)} ${axis}
      ${
        byType.length < 2
          ? nothing
          : html`<div class="by-type">
              <h3>Median run time by type</h3>
              ${byType.map(draw)} ${axis}
            </div>`
      }
      <div class="over">
        ${ticks.map(({ position }) => html`<i class="tick" .style=${leftAt(position)}></i>`)}
        ${starts.map((started, period) => (started > 0 ? html`<i class="start" .style=${leftAt((period + 0.5) / length)}></i>` : nothing))}
        ${failureStart === null ? nothing : markAt(failureStart / length, `${clockMinute(from + failureStart * periodMs)} jobs start dying`)}
        ${index === null ? nothing : html`<i class="at" .style=${leftAt((shown + 0.5) / length)}></i>`}
      </div>
    </div>
    ${known.includes(false) ? html`<p><small>Grey periods are unknown, because no process with workers reported on them.</small></p>` : nothing}
    ${activity.process === 'fleet' ? nothing : html`<p><small>This storage cannot share figures, so they cover only the process that responded.</small></p>`}`;
}

/** A wait can be measured without workers, so only a zero is in doubt. */
function isUnknown({ values }: Chart, known: readonly boolean[], period: number): boolean {
  return values[period] === undefined || (!values[period] && known[period] === false);
}

function valueText(chart: Chart, known: readonly boolean[], period: number): string {
  if (isUnknown(chart, known, period)) return 'unknown';
  const value = chart.values[period];
  return value == null ? 'no runs' : chart.format(value);
}

/** Draws consecutive values as one shape, and shades the unknown periods. */
function drawChart(chart: Chart, known: readonly boolean[], shown: number, labelOf: (period: number) => string): TemplateResult {
  const { name, tone, minTop, format } = chart;
  const values = chart.values.map((value, period) => (isUnknown(chart, known, period) ? null : value));
  const peak = Math.max(0, ...values.map((value) => value ?? 0));
  const top = Math.max(peak, minTop) * 1.2;
  const step = (value: number | null, period: number) => {
    if (value === null) return '';
    const start = values[period - 1] == null ? `M${period} ${HEIGHT + 1}` : '';
    return `${start}V${((1 - value / top) * (HEIGHT - 1)).toFixed(1)}H${period + 1}${values[period + 1] == null ? `V${HEIGHT + 1}` : ''}`;
  };
  const gaps = values.map((_, period) => (isUnknown(chart, known, period) ? `M${period} 4h1V${HEIGHT}h-1z` : '')).join('');
  const peakText = peak > 0 ? `peak ${format(peak)}` : '';
  const summary = peak > 0 ? `${peakText}, first reached at ${labelOf(values.indexOf(peak))}` : 'none recorded';
  return html`<div class="chart ${tone}">
    <div><small title=${name}>${name}</small> <b>${valueText(chart, known, shown)}</b> <small>${peakText}</small></div>
    <svg viewBox="0 0 ${values.length} ${HEIGHT}" preserveAspectRatio="none" role="img" aria-label="${name}: ${summary}">
      <path class="unknown" d=${gaps}></path>
      <path d=${values.map(step).join('')}></path>
    </svg>
  </div>`;
}

function leftAt(position: number): string {
  return `left:${position * 100}%`;
}

function markAt(position: number, text: string): TemplateResult {
  return html`<i .style=${leftAt(position)}><span class=${position < 0.5 ? 'left' : ''}>${text}</span></i>`;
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

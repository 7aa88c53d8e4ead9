import { performance } from 'node:perf_hooks';
import * as timers from 'node:timers';
import * as promises from 'node:timers/promises';
import { timerOf, type Clock } from './clock.js';

// These are captured when the module loads, because fake timers replace both the globals and the exports of Node's modules.
export const { clearImmediate, clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } = timers;
export const { setImmediate: nextTurn, setTimeout: sleep } = promises;
const wallMs = Date.now.bind(Date);
const monoMs = performance.now.bind(performance);

/** Like {@link systemClock}, but it ignores a test's fake timers. Use it to work with a server, whose time a test cannot fake. */
export const realClock: Clock = { wallMs, monoMs, setTimer: timerOf({ setTimeout, clearTimeout }) };

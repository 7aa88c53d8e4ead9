import cliProgress from 'cli-progress';
import type { Environment } from './environment.js';

export interface Progress {
  /** This is cheap enough to call for every /stats response. `finished` is undefined while no target responds. */
  update(submitted: number, finished: number | undefined): void;
  /** Restores the terminal. A second call does nothing. */
  stop(): void;
}

export interface ProgressStream extends NodeJS.WritableStream {
  readonly isTTY?: boolean;
}

const FIRST_LINE_MS = 2_000;
const LINE_EVERY_MS = 5_000;

/** Shows a progress bar on a terminal. Otherwise it prints a line every five seconds, starting after two seconds. */
export function createProgress(stream: ProgressStream, jobs: number, environment: Environment): Progress {
  return stream.isTTY ? progressBar(stream, jobs) : progressLines(stream, jobs, environment);
}

function progressBar(stream: ProgressStream, jobs: number): Progress {
  const format = '{bar} {value}/{total} finished | {submitted} submitted | {duration_formatted}{note}';
  const bar = new cliProgress.SingleBar({ stream, format, hideCursor: true, gracefulExit: false }, cliProgress.Presets.shades_classic);
  bar.start(jobs, 0, { submitted: 0, note: '' });
  return {
    update(submitted, finished) {
      if (finished === undefined) bar.update({ submitted, note: ' | no response' });
      else bar.update(finished, { submitted, note: '' });
    },
    stop() {
      if (bar.isActive) bar.stop();
    },
  };
}

function progressLines(stream: ProgressStream, jobs: number, environment: Environment): Progress {
  let nextAt = environment.now() + FIRST_LINE_MS;
  return {
    update(submitted, finished) {
      const now = environment.now();
      if (now < nextAt) return;
      nextAt = now + LINE_EVERY_MS;
      stream.write(`loadgen: ${submitted}/${jobs} submitted, ${finished === undefined ? 'no response' : `${finished} finished`}\n`);
    },
    stop: () => undefined,
  };
}

import cliProgress from 'cli-progress';
import type { Environment } from './environment.js';

export interface Progress {
  /** This is cheap enough to call for every /stats response. `finished` is undefined while no target responds. */
  update(submitted: number, finished: number | undefined): void;
  /** Restores the terminal. A second call does nothing. */
  stop(): void;
}

/** The stream that shows the progress, such as `process.stderr`. */
export interface ProgressStream extends NodeJS.WritableStream {
  readonly isTTY?: boolean;
}

const FIRST_LINE_MS = 2_000;
const LINE_EVERY_MS = 5_000;

/** Shows a progress bar on a terminal. Otherwise it prints a line every five seconds, starting after two seconds. */
export function createProgress(stream: ProgressStream, jobs: number, environment: Environment): Progress {
  return stream.isTTY ? new ProgressBar(stream, jobs) : new ProgressLines(stream, jobs, environment);
}

class ProgressBar implements Progress {
  private readonly bar: cliProgress.SingleBar;

  constructor(stream: ProgressStream, jobs: number) {
    this.bar = new cliProgress.SingleBar(
      {
        stream,
        format: '{bar} {value}/{total} finished | {submitted} submitted | {duration_formatted}{note}',
        hideCursor: true,
        gracefulExit: false,
      },
      cliProgress.Presets.shades_classic,
    );
    this.bar.start(jobs, 0, { submitted: 0, note: '' });
  }

  update(submitted: number, finished: number | undefined): void {
    if (finished === undefined) this.bar.update({ submitted, note: ' | no response' });
    else this.bar.update(finished, { submitted, note: '' });
  }

  stop(): void {
    if (this.bar.isActive) this.bar.stop();
  }
}

class ProgressLines implements Progress {
  private nextAt: number;

  constructor(
    private readonly stream: ProgressStream,
    private readonly jobs: number,
    private readonly environment: Environment,
  ) {
    this.nextAt = environment.now() + FIRST_LINE_MS;
  }

  update(submitted: number, finished: number | undefined): void {
    const now = this.environment.now();
    if (now < this.nextAt) return;
    this.nextAt = now + LINE_EVERY_MS;
    const rest = finished === undefined ? 'no response' : `${finished} finished`;
    this.stream.write(`loadgen: ${submitted}/${this.jobs} submitted, ${rest}\n`);
  }

  stop(): void {
    // Plain lines leave nothing to restore.
  }
}

import { lineOf, percentOf, textOf } from '../job/progress.js';

/** A handler's latest progress and its most recent log lines. */
export interface ProgressUpdate {
  readonly progress?: { readonly percent: number; readonly note: string | null } | undefined;
  readonly log?: readonly string[] | undefined;
}

/** The storage's limits for a job's log. */
export interface ProgressLimits {
  readonly logLines: number;
  readonly logLine: number;
}

/**
 * Collects a handler's reports until they are sent. Only the latest progress and the last lines are kept, because a handler may report
 * millions of times. Strings are sanitized, because one invalid line would make the storage reject the whole call.
 */
export class ProgressBuffer {
  #progress: ProgressUpdate['progress'];
  #latest: ProgressUpdate['progress'];
  #lines: string[] = [];
  #hasCut = false;

  constructor(
    private readonly limits: ProgressLimits,
    /** Called for the first note or line that is too long. */
    private readonly onLoss: (loss: string) => void,
    private readonly onProgress?: (progress: NonNullable<ProgressUpdate['progress']>) => void,
  ) {}

  /** The last progress that was reported, even if it has been sent. */
  get latest(): ProgressUpdate['progress'] {
    return this.#latest;
  }

  get isEmpty(): boolean {
    return this.#progress === undefined && this.#lines.length === 0;
  }

  progress(percent: unknown, note?: unknown): void {
    this.#latest = { percent: percentOf(percent, this.#latest?.percent ?? 0), note: note == null ? null : this.#lineOf(note) };
    this.#progress = this.#latest;
    this.onProgress?.(this.#progress);
  }

  log(line: unknown): void {
    this.#lines.push(this.#lineOf(line));
    if (this.#lines.length > this.limits.logLines) this.#lines.shift();
  }

  /** Adds an update that was sent by a sandbox. */
  add({ progress, log = [] }: ProgressUpdate): void {
    if (progress) this.progress(progress.percent, progress.note);
    for (const line of log) this.log(line);
  }

  /** Returns the contents and empties the buffer. */
  take(): ProgressUpdate {
    const taken = { progress: this.#progress, log: this.#lines.length > 0 ? this.#lines : undefined };
    this.#progress = undefined;
    this.#lines = [];
    return taken;
  }

  /** Restores an update that could not be sent. */
  putBack({ progress, log = [] }: ProgressUpdate): void {
    this.#progress ??= progress;
    this.#lines = [...log, ...this.#lines].slice(-this.limits.logLines);
  }

  #lineOf(value: unknown): string {
    const { logLine } = this.limits;
    const text = textOf(value);
    if (text.length > logLine && !this.#hasCut) {
      this.#hasCut = true;
      this.onLoss(`a progress note or log line was truncated to ${logLine} characters`);
    }
    return lineOf(text, logLine);
  }
}

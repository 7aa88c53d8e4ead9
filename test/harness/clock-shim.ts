import { closeSync, constants, openSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { compileShim } from './compile-shim.js';

/** A wall clock that can be set while a service runs. See `clock-shim.c`. */
export class ClockShim {
  readonly env: NodeJS.ProcessEnv;
  readonly #file: string;

  /** @param folder Holds the compiled shim and the clock offset. */
  constructor(folder: string) {
    this.#file = join(folder, 'clock');
    this.setAhead(0);
    this.env = { LD_PRELOAD: compileShim('clock-shim', folder), ORCHD_SHIM_CLOCK: this.#file };
  }

  /** Sets the service's wall clock this many seconds ahead of the real one. A negative number sets it back. */
  setAhead(seconds: number): void {
    const bytes = Buffer.alloc(8);
    bytes.writeBigInt64LE(BigInt(seconds));
    // The file is overwritten in place and never truncated, because the service has it memory-mapped.
    const file = openSync(this.#file, constants.O_WRONLY | constants.O_CREAT);
    writeSync(file, bytes, 0, bytes.length, 0);
    closeSync(file);
  }
}

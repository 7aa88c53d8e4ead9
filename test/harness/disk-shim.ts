import { existsSync, readFileSync, realpathSync, renameSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { compileShim } from './compile-shim.js';

/** Injects disk delays and failures into one service at a time. See `disk-shim.c`. */
export class DiskShim {
  readonly #library: string;
  readonly #control: string;
  #writeDelayUs = 0;
  #syncDelayMs = 0;
  #errno = 0;
  #ticket = 0;
  #journal: string | null = null;
  #journals = 0;

  /** @param folder Holds the compiled shim and its files. It must not be the data directory. */
  constructor(private readonly folder: string) {
    this.#library = compileShim('disk-shim', folder);
    this.#control = join(folder, 'control');
    this.#writeControlFile();
  }

  /** Returns the environment that puts `dataDir` behind the shim. With `journal`, the shim records what `cutPower` needs. */
  env(dataDir: string, { journal = false } = {}): NodeJS.ProcessEnv {
    this.#journal = journal ? join(this.folder, `journal-${++this.#journals}`) : null;
    return {
      LD_PRELOAD: this.#library,
      // io_uring would bypass the shim.
      UV_USE_IO_URING: '0',
      ORCHD_SHIM_DIR: realpathSync(dataDir),
      ORCHD_SHIM_CONTROL: this.#control,
      ...(this.#journal !== null && { ORCHD_SHIM_JOURNAL: this.#journal }),
    };
  }

  /** Adds these delays to every write and sync of a segment from now on. */
  slow({ writeUs = 0, syncMs = 0 }: { writeUs?: number; syncMs?: number }): void {
    this.#writeDelayUs = writeUs;
    this.#syncDelayMs = syncMs;
    this.#writeControlFile();
  }

  /** Fails the next sync of a segment with EIO. Later syncs succeed, as they do after the kernel has dropped the unwritten pages. */
  failOneSync(): void {
    this.#errno = constants.errno.EIO;
    this.#ticket++;
    this.#writeControlFile();
  }

  /** Returns the latest journal, which is empty if the service never touched its data directory. */
  journal(): Buffer {
    if (this.#journal === null) throw new Error('there is no journal');
    return existsSync(this.#journal) ? readFileSync(this.#journal) : Buffer.alloc(0);
  }

  #writeControlFile(): void {
    const draft = `${this.#control}.new`;
    writeFileSync(draft, `${this.#writeDelayUs} ${this.#syncDelayMs} ${this.#errno} ${this.#ticket}\n`);
    renameSync(draft, this.#control);
  }
}

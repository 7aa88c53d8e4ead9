import { execFileSync } from 'node:child_process';
import { closeSync, existsSync, openSync, readFileSync, rmSync, truncateSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import type { Need } from './describe-with.js';

const MIB = 2 ** 20;
const BLOCK = Buffer.alloc(4096, 1);

/** A smaller btrfs image has almost no room for metadata. */
const BTRFS_MIB = 192;

export const BTRFS: Need = {
  name: 'a kernel with btrfs and loop devices',
  met: existsSync('/dev/loop-control') && readFileSync('/proc/filesystems', 'latin1').includes('btrfs'),
  optional: true,
};

/** Mounts a small file system with `freeMib` MiB free at a directory. This requires root. */
export class SmallDisk {
  readonly #ballast: string;
  readonly #image: string;

  constructor(
    readonly folder: string,
    kind: 'tmpfs' | 'btrfs',
    freeMib: number,
  ) {
    this.#ballast = join(folder, 'ballast');
    this.#image = `${folder}.img`;
    if (kind === 'tmpfs') {
      execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${freeMib + 1}m,mode=0700`, 'tmpfs', folder]);
    } else {
      writeFileSync(this.#image, '');
      truncateSync(this.#image, BTRFS_MIB * MIB);
      execFileSync('mkfs.btrfs', ['--quiet', '--metadata', 'dup', this.#image], { stdio: 'ignore' });
      execFileSync('mount', ['-o', 'loop', this.#image, folder]);
      this.#take(join(folder, 'rest'), freeMib + 1);
    }
    this.fill(freeMib);
  }

  /** Fills the disk with an unrelated file until only `freeMib` MiB are left. */
  fill(freeMib = 0): void {
    this.#take(this.#ballast, freeMib);
  }

  /** Deletes the file that `fill` wrote. */
  free(): void {
    rmSync(this.#ballast, { force: true });
  }

  /** Unmounts lazily, so this works even while a process has files open. */
  unmount(): void {
    execFileSync('umount', ['--lazy', this.folder]);
    rmSync(this.#image, { force: true });
  }

  #take(path: string, freeMib: number): void {
    const room = join(this.folder, 'room');
    writeFileSync(room, Buffer.alloc(freeMib * MIB));
    const file = openSync(path, 'a');
    try {
      for (;;) writeSync(file, BLOCK);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
    } finally {
      closeSync(file);
    }
    rmSync(room);
    execFileSync('sync', ['-f', this.folder]); // btrfs releases freed space only after a sync.
  }
}

import { describe, it } from '@jest/globals';
import { spawnSync } from 'node:child_process';

/** Something that a test requires of the machine. */
export interface Need {
  readonly name: string;
  readonly met: boolean;
  /** Marks what cannot be installed, such as a kernel feature. Without it, the tests are skipped even in CI. */
  readonly optional?: boolean;
}

export const ROOT: Need = { name: 'root', met: process.getuid?.() === 0 };

/** Requires a command on the PATH. */
export function command(name: string): Need {
  return { name, met: spawnSync(name, ['--version'], { stdio: 'ignore' }).error === undefined };
}

/** Like `describe`, but skips the tests if a requirement is missing. If `CI` is `true`, a missing requirement fails instead. */
export function describeWith(needs: readonly Need[], title: string, block: () => void): void {
  const unmet = needs.filter(({ met }) => !met);
  const missing = unmet.map(({ name }) => name);
  if (missing.length === 0) describe(title, block);
  else if (process.env.CI !== 'true' || unmet.every(({ optional }) => optional))
    describe.skip(`${title} (needs ${missing.join(', ')})`, block);
  else {
    describe(title, () => {
      it(`finds ${missing.join(', ')} on this machine`, () => {
        throw new Error(`CI must not skip these tests, but the machine lacks: ${missing.join(', ')}`);
      });
    });
  }
}

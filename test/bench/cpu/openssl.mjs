import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

const BYTES = 32;
const run = promisify(execFile);

/** Returns the 32-byte SHA-256 digests per second that `openssl speed` computes with this many processes. */
export async function opensslRate(seconds, processes = 1) {
  const flags = ['speed', '-seconds', String(seconds), '-bytes', String(BYTES), ...(processes > 1 ? ['-multi', String(processes)] : [])];
  const { stdout } = await run('openssl', [...flags, '-evp', 'sha256']);
  // The last line looks like `sha256  152045.84k`, in thousands of bytes per second.
  const [, thousands] = /^sha256\s+([\d.]+)k/im.exec(stdout) ?? [];
  if (thousands === undefined) throw new Error(`unexpected output from openssl speed: ${stdout}`);
  return (Number(thousands) * 1000) / BYTES;
}

import { command, ROOT } from './index.js';

export const CONTAINERS = [ROOT, command('unshare')];

/**
 * Returns a wrapper that gives a process its own mounts, pids and host name. The data directory is mounted at another path, as when two
 * containers share a volume.
 *
 * @param more Further flags for `unshare`.
 */
export function container(dataDir: string, mountedAt: string, ...more: string[]): string[] {
  const script = `mount --bind ${dataDir} ${mountedAt} && echo other > /proc/sys/kernel/hostname && exec "$@"`;
  return ['unshare', '--mount', '--pid', '--fork', '--kill-child', '--uts', ...more, 'sh', '-c', script, 'sh'];
}

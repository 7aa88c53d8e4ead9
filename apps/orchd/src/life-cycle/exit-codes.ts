/** The codes follow sysexits(3) when it has a matching one. */
export const EXIT = {
  stopped: 0,
  done: 0,
  bug: 1,
  /** A command did not do everything that it was asked to do. */
  incomplete: 1,
  damagedLog: 65,
  unreachable: 69,
  storageFailed: 74,
  /** The data directory is locked or the port is in use, so the same command may work later. */
  occupied: 75,
  unauthorized: 77,
  badSetting: 78,
} as const;
export type ExitCode = (typeof EXIT)[keyof typeof EXIT];

const BY_ERROR_CODE = new Map<string, ExitCode>([
  ['storage_locked', EXIT.occupied],
  ['storage_damaged', EXIT.damagedLog],
  ['invalid_argument', EXIT.badSetting],
  ['storage_migrated', EXIT.badSetting],
  ['conflict', EXIT.badSetting],
]);

export function exitCodeOf(errorCode: string): ExitCode {
  return BY_ERROR_CODE.get(errorCode) ?? EXIT.storageFailed;
}

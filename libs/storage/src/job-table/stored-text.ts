/** A saved value, or the payload or result of a finished job, that the journal keeps on disk instead of in memory. */
export interface StoredText {
  /** The size on disk. */
  readonly bytes: number;
  /** Blocks until the text is read. Throws `storage_damaged` or `storage_unavailable`, with the job's id in the message. */
  read(id: string): string;
}

export function isStored(text: string | StoredText | null | undefined): text is StoredText {
  return typeof text === 'object' && text !== null;
}

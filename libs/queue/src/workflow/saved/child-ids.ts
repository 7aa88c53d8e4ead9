// The ids that `ctx.children` derives for its children.
import { hash } from 'node:crypto';
import type { JobRecord } from '@orchd/storage/core';
import { stringify } from '../../job/json-text.js';

/**
 * The common start of the ids that one `ctx.children` call derives, or that all calls of the parent derive if `name` is null. Like a UUIDv7
 * it starts with a timestamp, so that lists show the children near their parent. Waiting jobs depend on this format, so it cannot change.
 */
export function idPrefix({ id, createdAt }: JobRecord, name: string | null): string {
  const time = Math.floor(createdAt).toString(16).padStart(12, '0');
  const ofParent = `${time.slice(0, 8)}-${time.slice(8)}-${digest(id)}-`;
  return name === null ? ofParent : `${ofParent}${digest(name)}-`;
}

export function childId(prefix: string, index: number): string {
  return `${prefix}${String(index).padStart(10, '0')}`;
}

function digest(text: string): string {
  return hash('sha256', stringify(text), 'hex').slice(0, 16);
}

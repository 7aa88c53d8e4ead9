import type { Job } from 'orchd';
import type { RunEvent } from './run.js';

type Entry = (job: Job, ctx: unknown) => Promise<unknown>;

export function interpreter(worldOf: (job: Job) => (event: RunEvent) => Promise<unknown>): { handle: Entry; onCancel: Entry };

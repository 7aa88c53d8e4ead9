// The web process and the worker both import these definitions.
import { defineJob, defineSignal } from 'orchd';
import { z } from 'zod';

const customer = z.string().regex(/^[a-z0-9-]{1,40}$/);

export const readPage = defineJob('page.read', {
  payload: z.object({ customer, text: z.string() }),
  result: z.string(),
  queue: 'llm',
  maxAttempts: 6,
});

export const review = defineJob('document.review', {
  payload: z.object({ customer, pages: z.array(z.string()).min(1) }),
  result: z.enum(['published', 'expired']),
});

// The dashboard can send any value, so the wait skips a signal that does not say who approved.
export const approval = defineSignal('approval', z.object({ by: z.string().min(1) }));

import { RateLimited } from 'orchd';
import { approval, readPage, review } from './jobs.ts';

/** The outside world, which the unit tests replace. */
export interface Services {
  readonly callModel: (customer: string, text: string, signal: AbortSignal) => Promise<Response>;
  readonly publish: (summaries: string[], approvedBy: string, signal: AbortSignal) => Promise<void> | void;
}

export function jobOptions({ callModel, publish }: Services) {
  return {
    queues: { default: 8, llm: { workers: 32, keepDead: 1000 } },
    steps: {},
    handlers: [
      readPage.handler(async ({ payload }, ctx) => {
        const response = await callModel(payload.customer, payload.text, ctx.signal);
        // Only this customer waits, and the job uses no attempt.
        if (response.status === 429) throw new RateLimited(response, { scope: 'group' });
        if (!response.ok) throw new Error(`the model responded with ${response.status}`);
        return response.text();
      }),

      review.handler(async ({ payload: { customer, pages } }, ctx) => {
        // The rate is below the usual quota, so only a customer with a smaller quota gets a 429.
        const group = { key: customer, limit: 4, rate: { jobs: 30, perMs: 10_000 } };
        const requests = pages.map((text) => readPage.request({ customer, text }, { group }));
        const summaries = await ctx.children('read', requests).results();
        const decision = await ctx.waitForSignal(approval, { timeoutMs: 86_400_000 });
        if (decision.timedOut) return 'expired';
        // The step has its own attempts. If all of them fail, the job is dead, and a retry needs no new approval.
        await ctx.step('publish', ({ signal }) => publish(summaries, decision.value.by, signal), { maxAttempts: 8, timeoutMs: 10_000 });
        return 'published';
      }),
    ],
  };
}

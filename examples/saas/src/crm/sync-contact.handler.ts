import { JobHandler, RateLimited, type WorkflowContext, type JobOf } from 'orchd/queue';
import { config } from '../config.js';
import { syncContact } from '../jobs.js';

@JobHandler(syncContact)
export class SyncContact {
  async handle({ payload: { userId, email, name } }: JobOf<typeof syncContact>, ctx: WorkflowContext): Promise<void> {
    const response = await fetch(`${config.crmUrl}/accounts/${userId}/contacts/${encodeURIComponent(email)}`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ name }),
      signal: ctx.signal,
    });
    // This pauses the queue in every process for as long as Retry-After asks, and uses no attempt.
    if (response.status === 429) throw new RateLimited(response);
    if (!response.ok) throw new Error(`the CRM responded with ${response.status}`);
  }
}

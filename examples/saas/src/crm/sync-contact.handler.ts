import { JobHandler, RateLimited, type WorkflowContext, type JobOf } from 'orchd/queue';
import { config } from '../config.js';
import { Database } from '../database/database.js';
import { syncContact } from '../jobs.js';

@JobHandler(syncContact)
export class SyncContact {
  constructor(private readonly database: Database) {}

  async handle({ payload: { userId, email } }: JobOf<typeof syncContact>, ctx: WorkflowContext): Promise<void> {
    // A name in the payload would be outdated if this job were retried after a newer one.
    const [contact] = await this.database.query<{ name: string }>('SELECT name FROM contacts WHERE user_id = $1 AND email = $2', [
      userId,
      email,
    ]);
    if (!contact) return;

    const response = await fetch(`${config.crmUrl}/accounts/${userId}/contacts/${encodeURIComponent(email)}`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ name: contact.name }),
      signal: ctx.signal,
    });
    // This pauses the queue in every process for as long as Retry-After asks, and uses no attempt.
    if (response.status === 429) throw new RateLimited(response);
    if (!response.ok) throw new Error(`the CRM responded with ${response.status}`);
  }
}

import { JobHandler, QueueService, type WorkflowContext, type JobOf } from 'orchd/queue';
import { Database } from '../database/database.js';
import { deliverMail, sendDigest } from '../jobs.js';

@JobHandler(sendDigest)
export class SendDigest {
  constructor(
    private readonly database: Database,
    private readonly queue: QueueService,
  ) {}

  async handle({ payload: { userId } }: JobOf<typeof sendDigest>, ctx: WorkflowContext): Promise<void> {
    const [user] = await this.database.query<{ email: string; contacts: string }>(
      'SELECT email, (SELECT count(*) FROM contacts WHERE user_id = $1) AS contacts FROM users WHERE id = $1',
      [userId],
    );
    if (!user) return;
    const mail = { to: user.email, subject: 'Your week', body: `You have ${user.contacts} contacts.` };
    await this.database.transaction(async (transaction) => {
      await this.queue.enqueue(deliverMail.request(mail), { transaction });
      await ctx.complete({ transaction });
    });
  }
}

import { DiscardJob, JobHandler, type Handler, type WorkflowContext, type Job } from 'orchd/queue';
import { Mailer } from './mailer.js';

export interface Mail {
  readonly to: string;
  readonly subject: string;
}

@JobHandler('mail.send', { maxAttempts: 8 })
export class SendMail implements Handler<Mail> {
  constructor(private readonly mailer: Mailer) {}

  async handle({ payload }: Job<Mail>, ctx: WorkflowContext) {
    if (!payload.to.includes('@')) throw new DiscardJob(`${payload.to} is not an email address`);
    ctx.log(`attempt ${ctx.attempt}`);
    return this.mailer.send(payload.to, payload.subject); // If this throws, the job is retried.
  }
}

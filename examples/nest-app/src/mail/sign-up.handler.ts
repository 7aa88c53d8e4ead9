import { JobHandler, type Handler, type WorkflowContext, type Job } from 'orchd/queue';
import { Mailer } from './mailer.js';

/** A workflow that asks for a confirmation, and waits for it without occupying a worker. */
@JobHandler('mail.sign-up')
export class SignUp implements Handler<string> {
  constructor(private readonly mailer: Mailer) {}

  async handle({ payload: to }: Job<string>, ctx: WorkflowContext) {
    await ctx.step('ask', () => {
      ctx.log('asking for a confirmation');
      return this.mailer.send(to, 'Please confirm your address');
    });
    await ctx.waitForSignal('confirmed');
    return ctx.step('welcome', () => this.mailer.send(to, 'Welcome'));
  }
}

import { Injectable } from '@nestjs/common';
import { QueueService, type Job } from 'orchd/queue';
import type { Mail } from './send-mail.handler.js';

const REMINDER_AFTER_MS = 3 * 86_400_000;

@Injectable()
export class MailService {
  constructor(private readonly queue: QueueService) {}

  /** Resolves with the job's id once the job is stored durably. */
  async welcome(to: string): Promise<string> {
    const { id } = await this.queue.enqueue<Mail>({ type: 'mail.send', payload: { to, subject: 'Welcome' } });
    return id;
  }

  /** The dedupe key prevents a second reminder for the same address while the first job is stored. */
  async remindLater(to: string): Promise<string> {
    const payload = { to, subject: 'Are you still there?' };
    const { id } = await this.queue.enqueue<Mail>({
      type: 'mail.send',
      payload,
      delayMs: REMINDER_AFTER_MS,
      dedupeKey: `reminder:${to}`,
    });
    return id;
  }

  async signUp(to: string): Promise<string> {
    const { id } = await this.queue.enqueue({ type: 'mail.sign-up', payload: to });
    return id;
  }

  async confirm(id: string): Promise<void> {
    await this.queue.signal(id, 'confirmed');
  }

  /** Resolves when the mail is sent, or its job has run out of attempts. */
  outcome(id: string): Promise<Job<Mail> | null> {
    return this.queue.waitFor<Mail>(id);
  }

  find(id: string): Promise<Job<Mail> | null> {
    return this.queue.get<Mail>(id);
  }
}

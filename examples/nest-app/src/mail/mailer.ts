import { Injectable, Logger } from '@nestjs/common';

/** A placeholder for a real mail client. */
@Injectable()
export class Mailer {
  readonly #log = new Logger(Mailer.name);

  async send(to: string, subject: string): Promise<{ messageId: string }> {
    this.#log.log(`to ${to}: ${subject}`);
    return { messageId: `<${encodeURIComponent(to)}@mail.example.org>` };
  }
}

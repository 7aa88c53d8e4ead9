import { DiscardJob, JobHandler, type WorkflowContext, type JobOf } from 'orchd/queue';
import { ContactsService } from '../contacts/contacts.service.js';
import { Database } from '../database/database.js';
import { importRow } from '../jobs.js';
import { isEmail } from '../mail/mailer.js';

@JobHandler(importRow)
export class ImportRow {
  constructor(
    private readonly database: Database,
    private readonly contacts: ContactsService,
  ) {}

  async handle({ payload: { userId, line, text } }: JobOf<typeof importRow>, ctx: WorkflowContext): Promise<void> {
    const [email, name] = fieldsOf(text);
    if (!isEmail(email) || !name) throw new DiscardJob(`line ${line} needs an email address and a name`);
    await this.database.transaction(async (transaction) => {
      await this.contacts.save(transaction, userId, { email, name });
      await ctx.complete({ transaction });
    });
  }
}

/** Splits one line of CSV. A quoted field can contain commas and doubled quotes. */
function fieldsOf(text: string): string[] {
  const fields = text.matchAll(/(?:^|,)(?:"((?:[^"]|"")*)"|([^,]*))/g);
  return Array.from(fields, ([, quoted, plain = '']) => quoted?.replaceAll('""', '"') ?? plain.trim());
}

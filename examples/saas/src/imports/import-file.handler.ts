import { DiscardJob, JobHandler, QueueService, type WorkflowContext, type JobOf, type JobRequest, type ResultOf } from 'orchd/queue';
import { ContactsService } from '../contacts/contacts.service.js';
import { Database } from '../database/database.js';
import { deliverMail, importFile, importRow } from '../jobs.js';

const PROBLEMS_PER_MAIL = 20;

/** Enqueues one child for each row of a file, and mails one summary when all of them have finished. */
@JobHandler(importFile)
export class ImportFile {
  constructor(
    private readonly database: Database,
    private readonly queue: QueueService,
    private readonly contacts: ContactsService,
  ) {}

  async handle({ id, payload: { userId } }: JobOf<typeof importFile>, ctx: WorkflowContext): Promise<ResultOf<typeof importFile.type>> {
    const [file] = await this.database.query<{ csv: string; email: string }>(
      'SELECT csv, email FROM imports JOIN users ON users.id = user_id WHERE imports.id = $1',
      [id],
    );
    if (!file) throw new DiscardJob('the import has been deleted');

    // The handler exits here and frees its worker. When the rows have finished, it runs again and this call returns their outcomes.
    const outcomes = await ctx.children('rows', rowsOf(file.csv, userId));

    let imported = 0;
    const problems: string[] = [];
    for await (const { state, error } of outcomes) {
      if (state === 'done') imported++;
      else problems.push(error ?? `a row was ${state}`);
    }
    const result = { imported, rejected: problems.length };
    const subject = `Imported ${imported} of ${imported + problems.length} contacts`;
    const mail = { to: file.email, subject, body: problems.slice(0, PROBLEMS_PER_MAIL).join('\n') };

    // The job completes in the transaction that enqueues the summary, so a crash cannot enqueue a second one.
    await this.database.transaction(async (transaction) => {
      await this.queue.enqueue(deliverMail.request(mail), { transaction });
      await this.contacts.indexSoon(transaction, userId);
      await ctx.complete({ transaction, result });
    });
    return result;
  }
}

/** Skips the header and empty lines. All rows of a user share a group. */
function* rowsOf(csv: string, userId: string): Iterable<JobRequest> {
  for (const [index, text] of csv.split(/\r?\n/).entries()) {
    if (index > 0 && text.trim() !== '') yield importRow.request({ userId, line: index + 1, text }, { group: userId });
  }
}

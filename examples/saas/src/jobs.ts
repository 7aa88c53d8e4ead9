// Every request carries the options of its definition, and TypeScript checks requests and handlers against its types.
import { defineJob } from 'orchd/queue';

export interface ForUser {
  readonly userId: string;
}

export const deliverMail = defineJob<{ to: string; subject: string; body: string }>('mail.deliver', { queue: 'mail', maxAttempts: 8 });
export const importFile = defineJob<ForUser, { imported: number; rejected: number }>('import.file');
export const indexContacts = defineJob<ForUser>('contacts.index');
export const sendDigest = defineJob<ForUser>('digest.send');
export const syncContact = defineJob<ForUser & { email: string }>('crm.sync', { queue: 'crm', timeoutMs: 30_000 });

/** At most two rows of one user run at a time, so a large import cannot delay the imports of other users. */
export const importRow = defineJob<ForUser & { line: number; text: string }>('import.row', {
  queue: 'imports',
  groupLimit: 2,
  maxAttempts: 5,
});

import { Injectable } from '@nestjs/common';
import { JobHandler, QueueService, type JobOf } from 'orchd/queue';
import { Database, type Transaction } from '../database/database.js';
import { indexContacts, syncContact } from '../jobs.js';

export interface Contact {
  readonly email: string;
  readonly name: string;
}

@Injectable()
export class ContactsService {
  constructor(
    private readonly database: Database,
    private readonly queue: QueueService,
  ) {}

  /** Creates or renames a contact, and sends it to the CRM after the commit. */
  async save(transaction: Transaction, userId: string, { email, name }: Contact): Promise<void> {
    await transaction.query(
      'INSERT INTO contacts (user_id, email, name) VALUES ($1, $2, $3) ON CONFLICT (user_id, email) DO UPDATE SET name = $3',
      [userId, email, name],
    );
    // The group keeps two updates of one contact from overtaking each other.
    const group = { key: `${userId}:${email}`, limit: 1 };
    await this.queue.enqueue(syncContact.request({ userId, email }, { group }), { transaction });
  }

  /** Rebuilds the user's search index two seconds after the last change, or after 30 seconds if the changes do not stop. */
  async indexSoon(transaction: Transaction, userId: string): Promise<void> {
    const debounce = { key: userId, ms: 2000, maxMs: 30_000 };
    await this.queue.enqueue(indexContacts.request({ userId }, { debounce }), { transaction });
  }

  @JobHandler(indexContacts)
  async index({ payload: { userId } }: JobOf<typeof indexContacts>): Promise<void> {
    await this.database.query(`UPDATE contacts SET search = to_tsvector('simple', name || ' ' || email) WHERE user_id = $1`, [userId]);
  }

  search(userId: string, words: string): Promise<Contact[]> {
    return this.database.query<Contact>(
      `SELECT email, name FROM contacts WHERE user_id = $1 AND search @@ plainto_tsquery('simple', $2) ORDER BY name LIMIT 100`,
      [userId, words],
    );
  }
}

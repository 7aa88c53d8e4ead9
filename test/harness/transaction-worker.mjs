// A worker for exactly-once.e2e-spec.ts that inserts one row per job. Its arguments are the database URL, and `complete` or `return`.
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { JobHandler, QueueModule, WorkerPoolModule } from 'orchd/queue';
import { StorageModule } from 'orchd/storage';
import pg from 'pg';
import 'reflect-metadata';

const [, , url, end] = process.argv;
const pool = new pg.Pool({ connectionString: url });

class Effect {
  async handle(job, ctx) {
    if (job.payload !== 'step') return this.insert(job, ctx);
    await ctx.step('insert', (step) => this.insert(job, step));
    await ctx.sleep('pause', 5);
    if (Math.random() < 0.2) throw new Error('random failure after the step');
  }

  async insert(job, { complete }) {
    const client = await pool.connect();
    try {
      await client.query('BEGIN');
      await client.query('INSERT INTO effect (job) VALUES ($1)', [job.id]);
      if (Math.random() < 0.1) throw new Error('random failure before completing');
      if (end === 'complete') await complete({ transaction: client });
      if (Math.random() < 0.1) throw new Error('random failure before the commit');
      await client.query('COMMIT');
    } catch (error) {
      await client.query('ROLLBACK');
      throw error;
    } finally {
      client.release();
    }
  }
}
JobHandler('effect', { maxAttempts: 1000, backoff: { baseMs: 1, capMs: 10 } })(Effect);

class App {}
Module({
  imports: [
    StorageModule.forRoot({ storage: 'postgres', postgresUrl: url }),
    QueueModule.forRoot(),
    WorkerPoolModule.forRoot({ workers: 8, leaseMs: 1000 }),
  ],
  providers: [Effect],
})(App);
await NestFactory.createApplicationContext(App, { logger: ['error'] });
console.log('ready');

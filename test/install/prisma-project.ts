import { writeFileSync } from 'node:fs';
import { join } from 'node:path';

export const PRISMA_PACKAGES = [
  'prisma@7',
  '@prisma/client@7',
  '@prisma/adapter-pg@7',
  'pg',
  'typescript@5',
  '@types/node@26',
  '@nestjs/common',
  '@nestjs/core',
];

/** Keeps `prisma generate` from checking for updates, and from downloading a schema engine that it does not need. */
export const PRISMA_OFFLINE = { PRISMA_SCHEMA_ENGINE_BINARY: process.execPath, CHECKPOINT_DISABLE: '1' };

const SCHEMA = `
generator client {
  provider = "prisma-client-js"
}
datasource db {
  provider = "postgresql"
}
model Order {
  id String @id
}
model Invoice {
  id        BigInt     @id
  paid      DateTime   @db.Timestamptz
  due       DateTime   @db.Date
  total     Decimal
  pdf       Bytes
  details   Json
  reminders DateTime[] @db.Timestamptz
  items     BigInt[]
}
`;

const MAIN = `
import { PrismaPg } from '@prisma/adapter-pg';
import { PrismaClient } from '@prisma/client';
import { createQueue } from 'orchd';
import { postgres } from 'orchd/storage/postgres';

const url = process.argv[2];
const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: url }) });
const storage = postgres({ url });
await storage.open();
await prisma.$executeRawUnsafe('CREATE TABLE "Order" (id text PRIMARY KEY)');
const seen = [];
for (const id of ['committed', 'rolled-back']) {
  const order = async (tx) => {
    const enqueue = () => storage.enqueue([{ id, queue: 'default', type: 'ship', payload: '{}' }], { transaction: tx });
    await enqueue();
    seen.push(await storage.get(id), await enqueue().catch(({ code }) => code));
    await tx.order.create({ data: { id } });
    if (id === 'rolled-back') throw new Error(id);
  };
  await prisma.$transaction(order, { timeout: 60_000 }).catch(({ message }) => seen.push(message));
}
const outside = storage.enqueue([{ queue: 'default', type: 'ship', payload: '{}' }], { transaction: prisma });
seen.push(await outside.catch(({ code }) => code));
const jobs = (await storage.list()).jobs;
const token = ['s3', 'cret'].join('');
const failures = {
  enqueue: () => prisma.$transaction((tx) => tx.$executeRawUnsafe('SET TRANSACTION READ ONLY').then(() => queue.enqueue({ type: 'enqueue', payload: token }, { transaction: tx }))),
  invalid: () => prisma.order.create({ data: { id: token, unknown: token } }),
  raw: () => prisma.$queryRawUnsafe('SELECT $1::text::uuid', token),
  duplicate: () => prisma.$executeRawUnsafe('INSERT INTO "Order" VALUES ($1), ($1)', token),
};
const errors = [];
const note = (line) => errors.push(line);
const queue = await createQueue({ storage: 'postgres', postgresUrl: url, maxAttempts: 1, handlers: failures, log: { debug() {}, warn: note, error: note } });
for (const type of Object.keys(failures)) errors.push(JSON.stringify(await queue.waitFor((await queue.enqueue({ type })).id)));
await queue.close();
console.log(JSON.stringify({ errors: errors.join(), seen, orders: await prisma.order.findMany(), jobs }));
await Promise.all([storage.close(), prisma.$disconnect()]);
`;

/** A Decimal is a class with `toJSON`, so it becomes a string. Prisma has no type for an interval. */
const ROWS = `
import { PrismaPg } from '@prisma/adapter-pg';
import { PrismaClient } from '@prisma/client';
import assert from 'node:assert/strict';
import { createQueue } from 'orchd';

const url = process.argv[2];
const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: url }) });
await prisma.$executeRawUnsafe('CREATE TABLE "Invoice" (id bigint PRIMARY KEY, paid timestamptz, due date, total numeric, pdf bytea, details jsonb, reminders timestamptz[], items bigint[])');
const data = {
  id: 2n ** 53n + 1n, paid: new Date(1.8e12), due: new Date('2027-03-01'), total: '19.95', pdf: Uint8Array.of(0, 255),
  details: { sent: '2027-02-01T07:00:00.000Z' }, reminders: [new Date(1.9e12)], items: [1n, 2n ** 60n],
};
await prisma.invoice.create({ data });
const seen = [];
async function bill(job, ctx) {
  seen.push(await ctx.step('load', () => prisma.invoice.findMany()));
  const complete = (step) => prisma.$transaction(async (tx) => step.complete({ transaction: tx, result: await tx.invoice.findMany() }), { timeout: 60_000 });
  seen.push(await ctx.step('book', complete));
  if (job.attempts === 0) await ctx.save(await prisma.invoice.findMany());
  seen.push(await ctx.cursor());
  if (job.attempts === 0) throw new Error('replay');
}
const queue = await createQueue({ storage: 'postgres', postgresUrl: url, maxAttempts: 2, handlers: { bill: { handle: bill, backoff: { delayMs: 1 } } }, log: { debug() {}, warn() {}, error() {} } });
await queue.enqueueAndWait({ type: 'bill' });
await Promise.all([queue.close(), prisma.$disconnect()]);
for (const rows of seen) assert.deepEqual(rows, [data]);
console.log(seen.length);
`;

const TYPES = `
import type { PrismaClient } from '@prisma/client';
import type { QueueService } from 'orchd';

export const order = (prisma: PrismaClient, queue: QueueService) =>
  prisma.$transaction((tx) => queue.enqueue({ type: 'ship' }, { transaction: tx }));
`;

export const PRISMA_TYPE_CHECK = ['tsc', '--noEmit', '--strict', '--skipLibCheck', '--module', 'nodenext', 'types.mts'];

/**
 * `node main.mjs URL` commits an order with its job, rolls another one back, and prints what was stored. It also prints the errors of jobs
 * whose queries fail. `node rows.mjs URL` saves a row in two steps and a cursor, replays them, and prints how many equal copies it got back.
 */
export function writePrismaProject(folder: string): void {
  writeFileSync(join(folder, 'package.json'), '{}');
  writeFileSync(join(folder, 'schema.prisma'), SCHEMA);
  writeFileSync(join(folder, 'main.mjs'), MAIN);
  writeFileSync(join(folder, 'rows.mjs'), ROWS);
  writeFileSync(join(folder, 'types.mts'), TYPES);
}

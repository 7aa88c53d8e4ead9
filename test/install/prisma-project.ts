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

const TYPES = `
import type { PrismaClient } from '@prisma/client';
import type { QueueService } from 'orchd';

export const order = (prisma: PrismaClient, queue: QueueService) =>
  prisma.$transaction((tx) => queue.enqueue({ type: 'ship' }, { transaction: tx }));
`;

export const PRISMA_TYPE_CHECK = ['tsc', '--noEmit', '--strict', '--skipLibCheck', '--module', 'nodenext', 'types.mts'];

/** `node main.mjs URL` commits an order with its job, rolls another one back, and prints what was stored. It also prints the errors of jobs whose queries fail. */
export function writePrismaProject(folder: string): void {
  writeFileSync(join(folder, 'package.json'), '{}');
  writeFileSync(join(folder, 'schema.prisma'), SCHEMA);
  writeFileSync(join(folder, 'main.mjs'), MAIN);
  writeFileSync(join(folder, 'types.mts'), TYPES);
}

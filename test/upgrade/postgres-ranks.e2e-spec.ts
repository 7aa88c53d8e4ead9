// The last release must keep working with the ranks, kept slots and overrides that this version stores.
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from '@jest/globals';
import * as current from 'orchd';
import type { Job, WorkflowContext } from 'orchd';
import { createStorage, type StorageAdapter, type StorageSettings } from 'orchd/storage';
import pg from 'pg';
import { describePostgres, PostgresServer } from '../../libs/storage/src/adapters/postgres/postgres-server.fixture.js';
import { describeWith } from '../harness/index.js';
import { HISTORY, importRelease, LAST_RELEASE } from '../harness/releases.js';

const JOB = { queue: 'default', type: 'noop', payload: '{}' };
const CLAIM = { queue: 'default', limit: 10, owner: 'test', leaseMs: 600_000 };
const ignore = (): void => undefined;
const log = { debug: ignore, warn: ignore, error: ignore };

type Version = 'old' | 'new';

describeWith([HISTORY], `version ${LAST_RELEASE} and ranks`, () => {
  describePostgres('on PostgreSQL', () => {
    let server: PostgresServer;
    let release: Awaited<ReturnType<typeof importRelease<typeof current & { createStorage: typeof createStorage }>>>;
    let place: StorageSettings;
    let places = 0;
    const toClose: (() => Promise<unknown>)[] = [];

    beforeAll(async () => {
      [server, release] = await Promise.all([PostgresServer.start('fsync=off'), importRelease()]);
    });
    beforeEach(() => {
      place = { storage: 'postgres', postgresUrl: server.url(), postgresSchema: `ranks_${++places}` };
    });
    afterEach(async () => {
      for (const close of toClose.splice(0).reverse()) await close();
    });
    afterAll(() => server.stop());

    async function open(version: Version): Promise<StorageAdapter> {
      const storage = await (version === 'old' ? release.createStorage : createStorage)(place);
      toClose.push(() => storage.close());
      await storage.open();
      return storage;
    }

    async function begin(): Promise<pg.Client> {
      const client = new pg.Client(server.url());
      toClose.push(() => client.end());
      await client.connect();
      await client.query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT');
      return client;
    }

    const claimIds = async (storage: StorageAdapter): Promise<string[]> => (await storage.claim(CLAIM)).map(({ id }) => id);

    /** Makes an ordinary job, two children and a signalled job ready, in this order. */
    async function addWorkflows(storage: StorageAdapter): Promise<void> {
      await storage.enqueue(['parent', 'signalled', 'ordinary'].map((id) => ({ ...JOB, id })));
      const [lease, waiting] = await storage.claim({ ...CLAIM, limit: 2 });
      await storage.enqueue([{ ...JOB, id: 'child', parent: 'parent' }], { lease });
      const transaction = await begin();
      await storage.enqueue([{ ...JOB, id: 'committed', parent: 'parent' }], { lease, transaction });
      await transaction.query('COMMIT');
      await storage.release(waiting!, { forSignal: { name: 'go', seen: 0 } });
      await storage.signal('signalled', 'go', '');
    }

    it('starts on the upgraded schema, and leaves it unchanged', async () => {
      await open('old');
      await open('new');
      const stored = () =>
        server.do(`
          SELECT pg_get_functiondef(oid), format.* FROM pg_proc, ${place.postgresSchema}.format
          WHERE pronamespace = '${place.postgresSchema}'::regnamespace ORDER BY proname`);
      const upgraded = await stored();
      await open('old');
      expect(await stored()).toEqual(upgraded);
      expect(upgraded[0]).toMatchObject({ version: 1, schema_version: 5 });
    });

    it('delivers the ranked jobs first', async () => {
      const old = await open('old');
      await addWorkflows(await open('new'));
      expect(await claimIds(old)).toEqual(['signalled', 'child', 'committed', 'ordinary']);
    });

    it('applies keepSlot and an override after a rollback', async () => {
      const upgraded = await open('new');
      await upgraded.overrideGroup('default', 'acme', { limit: 1 });
      await upgraded.enqueue(['kept', 'next'].map((id) => ({ ...JOB, id, group: { key: 'acme', limit: 2, keepSlot: true } })));
      expect(await (await open('old')).claim(CLAIM)).toMatchObject([{ id: 'kept', group: { keepSlot: true } }]);
    });

    it('stores a job with keepSlot in a transaction, and ranks its children, on the upgraded schema', async () => {
      const old = await open('old');
      await open('new');
      await addWorkflows(old);
      const transaction = await begin();
      await old.enqueue([{ ...JOB, id: 'kept', group: { key: 'acme', limit: 1, keepSlot: true } }], { transaction });
      await transaction.query('COMMIT');
      expect(await claimIds(old)).toEqual(['signalled', 'child', 'committed', 'ordinary', 'kept']);
    });

    it('continues a wait for other jobs after a rollback', async () => {
      const upgraded = await open('new');
      await upgraded.enqueue(['waiting', 'next'].map((id) => ({ ...JOB, id, group: { key: 'acme', limit: 1 } })));
      await upgraded.release((await upgraded.claim(CLAIM))[0]!, { inMs: 3_600_000, forOthers: true });
      const old = await open('old');
      await old.ack((await old.claim(CLAIM))[0]!);
      await old.promote('waiting');
      await old.release((await old.claim(CLAIM))[0]!, { forChildren: true });
      expect(await claimIds(upgraded)).toEqual(['waiting']);
    });

    it('runs each part of a workflow once during a rolling deploy and a rollback', async () => {
      const ran: string[] = [];
      const handlers = {
        page: ({ payload }: Job) => ran.push(payload as string),
        document: async ({ id, group }: Job, ctx: WorkflowContext) => {
          await ctx
            .children(
              'pages',
              [1, 2].map((page) => ({ type: 'page', payload: `${id} ${page}`, group })),
            )
            .results();
          await ctx.waitForSignal('approval');
          await ctx.step('publish', () => ran.push(id));
        },
      };
      const start = async (version: Version) => {
        const queue = await (version === 'old' ? release : current).createQueue({ ...place, log, handlers });
        toClose.push(() => queue.close());
        return queue;
      };
      const ids: string[] = [];
      const addDocuments = async (queue: current.Queue): Promise<void> => {
        const group = (i: number) => (i % 2 === 0 ? undefined : { key: 'acme', limit: 2 });
        const added = await queue.enqueueMany(Array.from({ length: 10 }, (_, i) => ({ type: 'document', group: group(i) })));
        ids.push(...added.map(({ id }) => id));
      };

      const first = await start('old');
      await addDocuments(first);
      const upgraded = await start('new');
      await Promise.all([addDocuments(first), addDocuments(upgraded)]);
      await Promise.all(ids.slice(0, 15).map((id) => first.signal(id, 'approval')));
      await first.close();
      await addDocuments(upgraded);
      await Promise.all(ids.slice(15).map((id) => upgraded.signal(id, 'approval')));
      const [rolledBack] = await Promise.all([start('old'), upgraded.close()]);
      await Promise.all(ids.map((id) => rolledBack.result(id, 240_000)));
      expect(ran.sort()).toEqual(ids.flatMap((id) => [id, `${id} 1`, `${id} 2`]).sort());
    });
  });
});

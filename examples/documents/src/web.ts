import express, { type ErrorRequestHandler } from 'express';
import { fileURLToPath } from 'node:url';
import { createQueue, OrchdError } from 'orchd';
import { createHandler } from 'orchd/http';
import { approval, review } from './jobs.ts';

const { DATA_DIR = './data', PORT = '3000' } = process.env;
const STATUS: Record<string, number> = { invalid_argument: 400, not_found: 404, already_finished: 409 };
// A real application takes the user from its session.
const user = { name: 'ada', scopes: ['read', 'enqueue', 'operate'] } as const;

const queue = await createQueue({ dataDir: DATA_DIR, shareDataDir: true });
const admin = await createHandler(queue, { path: '/admin/jobs', identify: () => user });

const app = express();
// There is no login, so a website that has pointed its own name at this machine must be rejected.
app.use(({ hostname }, response, next) => (['127.0.0.1', 'localhost'].includes(hostname) ? next() : response.sendStatus(403)));
app.use('/admin/jobs', admin.node);
app.use(express.json(), express.static(fileURLToPath(new URL('../public', import.meta.url))));

app.post('/documents', async (request, response) => {
  // The definition's schema validates the body.
  const { id } = await queue.enqueue(review.request(request.body as Parameters<typeof review.request>[0]));
  response.status(201).json({ id });
});

app.get('/documents/:id', async (request, response) => {
  const job = await queue.get(request.params.id);
  if (job?.type !== review.type) throw new OrchdError('not_found', 'there is no such document');
  response.json({ status: job.result ?? job.awaitedSignal ?? job.waitsFor ?? job.state, pagesRead: job.childCounts?.done ?? 0 });
});

app.post('/documents/:id/approval', async (request, response) => {
  // With the key, a second click stores nothing.
  await queue.signal(request.params.id, approval, { by: user.name }, { key: user.name });
  response.sendStatus(204);
});

app.use(((error, _request, response, next) => {
  if (error instanceof OrchdError) response.status(STATUS[error.code] ?? 503).json({ error: error.message });
  else next(error);
}) satisfies ErrorRequestHandler);

const server = app.listen(Number(PORT), '127.0.0.1', (error) => {
  if (error) throw error;
  console.log(`listening on http://127.0.0.1:${PORT}`);
});

// The listeners stay installed, because one Ctrl-C can arrive twice under npm.
await new Promise((resolve) => process.on('SIGINT', resolve).on('SIGTERM', resolve));
await admin.close();
await new Promise((resolve) => server.close(resolve));
await queue.close();

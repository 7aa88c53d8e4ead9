import express, { type ErrorRequestHandler, type Express, type Request } from 'express';
import { randomUUID } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import { OrchdError, type QueueService } from 'orchd';
import { followAnswer } from './answer-stream.ts';
import { answer } from './jobs.ts';

const STATUS: Record<string, number> = { invalid_argument: 400, not_found: 404, already_finished: 409 };

// A real application takes the user from its session.
const visitorOf = (request: Request) => /(?:^|; )visitor=([\w-]+)/.exec(request.headers.cookie ?? '')?.[1];

export function createApp(queue: QueueService): Express {
  const app = express();
  app.use(express.urlencoded(), express.static(fileURLToPath(new URL('../public', import.meta.url))));

  app.post('/answers', async (request, response) => {
    const owner = visitorOf(request) ?? randomUUID();
    // The definition's schema validates the prompt.
    const { id } = await queue.enqueue(answer.request({ ...(request.body as { prompt: string }), owner }));
    response.cookie('visitor', owner, { httpOnly: true, sameSite: 'lax' }).redirect(303, `/?id=${id}`);
  });

  app.use('/answers/:id', async (request, _response, next) => {
    const job = await queue.get<{ owner: string }>(request.params.id);
    if (job?.type !== answer.type || job.payload.owner !== visitorOf(request)) throw new OrchdError('not_found', 'there is no such answer');
    next();
  });

  // After an error, the page asks here whether it should reconnect.
  app.head('/answers/:id', (_request, response) => response.sendStatus(204));

  app.get('/answers/:id/events', async (request, response) => {
    // The client may have left during the check of the owner.
    if (response.closed) return;
    const disconnected = new AbortController();
    response.on('close', () => disconnected.abort());
    // Without `no-transform` and `x-accel-buffering`, compression middleware and nginx would hold the events back.
    response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store, no-transform', 'x-accel-buffering': 'no' });
    response.write('retry: 1000\n\n');
    const send = (event: string, data: unknown) => response.write(`event: ${event}\ndata: ${JSON.stringify(data)}\n\n`);
    // If this call rejects, Express closes the connection and the browser reconnects.
    const state = await followAnswer(queue, request.params.id, (at, text) => send('text', { at, text }), disconnected.signal);
    send('finished', state);
    response.end();
  });

  app.post('/answers/:id/stop', async (request, response) => {
    await queue.cancel(request.params.id);
    response.sendStatus(204);
  });

  app.use(((error, _request, response, next) => {
    if (error instanceof OrchdError && !response.headersSent) response.status(STATUS[error.code] ?? 503).json({ error: error.message });
    else next(error);
  }) satisfies ErrorRequestHandler);
  return app;
}

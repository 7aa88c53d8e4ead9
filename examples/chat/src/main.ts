import { createQueue } from 'orchd';
import { writeAnswer } from './jobs.ts';
import { createApp } from './web.ts';

const { DATA_DIR = './data', PORT = '3000' } = process.env;

const queue = await createQueue({ dataDir: DATA_DIR, handlers: [writeAnswer] });
const server = createApp(queue).listen(Number(PORT), '127.0.0.1', (error) => {
  if (error) throw error;
  console.log(`listening on http://127.0.0.1:${PORT}`);
});

// The listeners stay installed, because one Ctrl-C can arrive twice under npm.
await new Promise((resolve) => process.on('SIGINT', resolve).on('SIGTERM', resolve));
// Open pages reconnect to the next process.
server.close().closeAllConnections();
await queue.close();

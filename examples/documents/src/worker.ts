import { createQueue } from 'orchd';
import { jobOptions } from './handlers.ts';

const { DATA_DIR = './data', MODEL_PORT = '4000' } = process.env;

const queue = await createQueue({
  dataDir: DATA_DIR,
  shareDataDir: true,
  ...jobOptions({
    callModel: (customer, text, signal) => fetch(`http://127.0.0.1:${MODEL_PORT}/${customer}`, { method: 'POST', body: text, signal }),
    publish: (summaries, by) => console.log(`published ${summaries.length} summaries, approved by ${by}`),
  }),
});

for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => void queue.close());

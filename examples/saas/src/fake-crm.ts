// A stand-in for a third-party API with a rate limit. After every 25 contacts, it rejects requests for a second.
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { config } from './config.js';

const QUOTA = 25;
let remaining = QUOTA;
let refill: NodeJS.Timeout | undefined;

const server = createServer((request, response) => {
  text(request).then((body) => console.log(response.statusCode, request.method, request.url, body), console.error);
  if (remaining > 0) {
    remaining--;
    response.writeHead(204).end();
  } else {
    refill ??= setTimeout(() => ([remaining, refill] = [QUOTA, undefined]), 1000);
    response.writeHead(429, { 'retry-after': '1' }).end();
  }
});

server.listen(Number(new URL(config.crmUrl).port), '127.0.0.1', () => console.log(`listening on ${config.crmUrl}`));

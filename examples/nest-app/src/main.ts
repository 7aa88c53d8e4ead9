// Runs one of the commands in README.md, and prints its job.
import { setTimeout as sleep } from 'node:timers/promises';
import { NestFactory } from '@nestjs/core';
import { AppModule } from './app.module.js';
import { MailService } from './mail/mail.service.js';

const [command, argument = ''] = process.argv.slice(2);
const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error', 'warn'] });
const mail = app.get(MailService);

if (command === 'send') console.log(JSON.stringify(await mail.outcome(await mail.welcome(argument))));
else if (command === 'show') console.log(JSON.stringify(await mail.find(argument)));
else if (command === 'sign-up') {
  const id = await mail.signUp(argument);
  // This process is also the worker, so it stays until the workflow waits.
  while (['ready', 'active'].includes((await mail.find(id))!.state)) await sleep(20);
  console.log(JSON.stringify(await mail.find(id)));
} else if (command === 'confirm') {
  await mail.confirm(argument);
  console.log(JSON.stringify(await mail.outcome(argument)));
} else console.error('usage: node dist/main.js send ADDRESS | sign-up ADDRESS | confirm ID | show ID');
await app.close();

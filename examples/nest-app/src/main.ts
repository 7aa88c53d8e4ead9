// `node dist/main.js send ADDRESS` sends a mail and prints its job. `node dist/main.js show ID` prints a stored job.
import { NestFactory } from '@nestjs/core';
import { AppModule } from './app.module.js';
import { MailService } from './mail/mail.service.js';

const [command, argument = ''] = process.argv.slice(2);
const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error', 'warn'] });
const mail = app.get(MailService);

if (command === 'send') console.log(JSON.stringify(await mail.outcome(await mail.welcome(argument))));
else if (command === 'show') console.log(JSON.stringify(await mail.find(argument)));
else console.error('usage: node dist/main.js send ADDRESS | show ID');
await app.close();

import { Module } from '@nestjs/common';
import { MailService } from './mail.service.js';
import { Mailer } from './mailer.js';
import { SendMail } from './send-mail.handler.js';
import { SignUp } from './sign-up.handler.js';

/** Takes queue and workers from the module that imports it: the application, or `OrchdTestingModule` in a test. */
@Module({ providers: [Mailer, SendMail, SignUp, MailService], exports: [MailService] })
export class MailModule {}

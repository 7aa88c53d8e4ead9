import { Module } from '@nestjs/common';
import { QueueModule, WorkerPoolModule } from 'orchd/queue';
import { StorageModule } from 'orchd/storage';
import { MailModule } from './mail/mail.module.js';

/** The storage is configured by the environment variables ORCHD_STORAGE, ORCHD_DATA_DIR, ORCHD_REDIS_URL and ORCHD_POSTGRES_URL. */
@Module({
  imports: [StorageModule.forRoot(), QueueModule.forRoot(), WorkerPoolModule.forRoot({ workers: 4 }), MailModule],
})
export class AppModule {}

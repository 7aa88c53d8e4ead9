// The worker process runs the jobs and opens no port. Start as many as you need.
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { traceJobs } from 'orchd/otel';
import { WorkerPoolModule } from 'orchd/queue';
import { AppModule } from './app.module.js';
import { deliverMail } from './jobs.js';
import { startTracing } from './tracing.js';

// A mail continues the trace that sent it. Other jobs start their own, so that an import is not one trace with thousands of spans.
const tracing = traceJobs({ continueTrace: (job) => job.type === deliverMail.type });

@Module({ imports: [AppModule, WorkerPoolModule.forRoot({ workers: 4, steps: {}, middleware: [tracing] })] })
class WorkerModule {}

startTracing();
const app = await NestFactory.createApplicationContext(WorkerModule);
app.enableShutdownHooks();

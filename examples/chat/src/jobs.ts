import { defineJob } from 'orchd';
import { z } from 'zod';
import { streamAnswer } from './answer-stream.ts';
import { askModel } from './mock-model.ts';

export const answer = defineJob('chat.answer', {
  payload: z.object({ owner: z.string(), prompt: z.string().trim().min(1).max(2000) }),
  maxAttempts: 3,
});

export const writeAnswer = answer.handler(async (job, ctx) => {
  await streamAnswer(ctx, askModel(job.payload.prompt, ctx.signal));
});

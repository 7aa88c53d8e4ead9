import { setTimeout as sleep } from 'node:timers/promises';

const WORD_MS = 100;
const failedPrompts = new Set<string>();

/** Writes an answer word by word. If the prompt contains "fail", every other call fails halfway. */
export async function* askModel(prompt: string, signal: AbortSignal): AsyncIterable<string> {
  const fails = /fail/i.test(prompt) && !failedPrompts.delete(prompt);
  if (fails) failedPrompts.add(prompt);
  // The time makes each call's answer different, as a real model's is.
  const words = [
    `At ${new Date().toLocaleTimeString()} you asked: ${prompt}`,
    'A job is writing this answer, so it continues if you reload the page or open it in a second tab.',
    'If the call fails or the process is killed, the job runs again and its new answer replaces this one.',
    'Markup such as <b>this</b> stays text.',
  ]
    .join('\n\n')
    .split(/(?<= )/);
  for (const [index, word] of words.entries()) {
    await sleep(WORD_MS, undefined, { signal });
    if (fails && index > words.length / 2) throw new Error('the model is overloaded');
    yield word;
  }
}

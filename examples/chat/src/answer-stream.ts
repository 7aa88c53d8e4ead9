import { setTimeout as sleep } from 'node:timers/promises';
import type { QueueService, WorkflowContext } from 'orchd';

/** A part of one answer, which starts at the offset `at`. */
interface Piece {
  version: string;
  at: number;
  text: string;
}

/** Replaces everything from the offset `at` with `text`. */
export type Show = (at: number, text: string) => void;

const SAVE_MS = 500;
const FINAL = ['done', 'dead', 'cancelled', 'deleted'];
let calls = 0;

/** Publishes an answer while the model writes it, and resolves with the whole text. */
export async function streamAnswer(ctx: WorkflowContext, pieces: AsyncIterable<string>): Promise<string> {
  // A later answer has a greater version, whether it comes from another delivery or from a second call in this one.
  const version = [ctx.epoch, ++calls].map((number) => String(number).padStart(16, '0')).join();
  let text = '';
  let saved: string | undefined;
  let saving: Promise<unknown> | undefined;
  const save = async (current = text) => {
    if (current !== saved) await ctx.save({ version, at: 0, text: current });
    saved = current;
  };
  const trySave = () => save().catch(() => undefined);
  // Saving on a timer also stores the last words before the model pauses.
  const timer = setInterval(() => {
    saving ??= trySave().finally(() => (saving = undefined));
  }, SAVE_MS);
  try {
    for await (const piece of pieces) {
      ctx.signal.throwIfAborted();
      ctx.send({ version, at: text.length, text: piece });
      text += piece;
    }
    // Some clients close their stream without an error when it is aborted, so the text may be incomplete.
    ctx.signal.throwIfAborted();
  } catch (error) {
    await trySave();
    throw error;
  } finally {
    clearInterval(timer);
  }
  await save();
  return text;
}

/** Shows a job's answer until the job finishes or `signal` fires, and resolves with the job's last state. */
export async function followAnswer(queue: QueueService, id: string, show: Show, signal: AbortSignal): Promise<string> {
  let state = '';
  let shown = { version: '', length: 0, grewAt: -Infinity };
  // The saved text lags behind the messages, so these pieces wait until it has filled the gap before them.
  const early: Piece[] = [];
  const apply = (piece: Piece) => {
    if (piece.version < shown.version || signal.aborted) return;
    const at = piece.version === shown.version ? shown.length : 0;
    const end = piece.at + piece.text.length;
    if (piece.at > at) early.push(piece);
    else if (piece.version > shown.version || end > shown.length) {
      show(at, piece.text.slice(at - piece.at));
      shown = { version: piece.version, length: end, grewAt: performance.now() };
    }
  };
  const readSaved = async () => {
    const { values } = await queue.saved(id, { of: 'steps', name: 'cursor' });
    if (values[0]) [values[0].value as Piece, ...early.splice(0)].forEach(apply);
  };
  const stop = await queue.watch({ id }, (event) => {
    if (event.kind === 'message') apply(event.message as Piece);
    if (event.kind === 'state') state = event.state;
  });
  try {
    while (!FINAL.includes(state) && !signal.aborted) {
      if (performance.now() - shown.grewAt > SAVE_MS / 2) await readSaved();
      await sleep(SAVE_MS / 2);
    }
    await readSaved();
    return state;
  } finally {
    stop();
  }
}

// Loads a handler module, and either reports what it declares or applies its payload schema or group function. This runs in its own
// thread, because user code may hang or exit.
import type { HandlerModuleExports, HandlerOptions } from '@orchd/queue';
import { parentPort, workerData } from 'node:worker_threads';
import type { SchemaAnswer, SchemaQuestion } from './thread-schema.js';

/** The exports of a module in the `--handlers` directory. Each may be a named export or a property of the default export. */
interface ModuleExports extends Partial<HandlerModuleExports> {
  readonly type?: unknown;
  readonly options?: HandlerOptions;
  /** Shorthand for `options.groupLimit`. */
  readonly groupLimit?: unknown;
  readonly default?: unknown;
}

const { href, task } = workerData as { href: string; task: 'declare' | 'validate' };
const exported = (await import(href)) as ModuleExports;
const inner = typeof exported.default === 'object' ? (exported.default as ModuleExports | null) : undefined;
// These are the same places that the worker pool searches for the handler.
const candidates: unknown[] = [exported, exported.default, inner?.default];
const handles = candidates.some(
  (candidate) =>
    (typeof candidate === 'function' && !isClass(candidate)) ||
    typeof (candidate as ModuleExports | null | undefined)?.handle === 'function',
);
const memberOf = <Name extends keyof ModuleExports>(name: Name): ModuleExports[Name] =>
  exported[name] ?? inner?.[name] ?? (inner?.default as ModuleExports | null | undefined)?.[name];
const options = memberOf('options') ?? {};

if (task === 'declare') declare();
else {
  // Zod drops the promise of an asynchronous check, whose failure also reaches `answer`.
  process.on('unhandledRejection', () => undefined);
  parentPort!.on('message', (question: SchemaQuestion) => void answer(question));
}

function declare(): void {
  // Schemas and functions cannot be sent, so threads apply them. Any other value is sent so that the registry rejects it.
  const schemas = (['payload', 'result'] as const).filter((name) => options[name]?.['~standard']);
  const hasGroup = typeof options.group === 'function';
  const functions = (['group', 'onCancel'] as const).filter((name) => typeof options[name] === 'function');
  const plain = [...schemas, ...functions].reduce((rest, name) => ({ ...rest, [name]: undefined }), options);
  const hasSchema = schemas.includes('payload');
  try {
    parentPort!.postMessage({ type: memberOf('type'), options: plain, groupLimit: memberOf('groupLimit'), handles, hasSchema, hasGroup });
  } catch (error) {
    // A value that cannot be cloned causes a DOMException, which cannot be sent to the parent thread either.
    throw new Error(`its \`type\` or \`options\` contain a value that is not plain data: ${(error as Error).message}`, { cause: error });
  }
  process.exit();
}

async function answer({ id, payload, isForGroup }: SchemaQuestion): Promise<void> {
  if (isForGroup) return answerGroup({ id, payload });
  let issue: SchemaAnswer['issue'];
  try {
    const [first] = (await options.payload!['~standard'].validate(payload)).issues ?? [];
    // A segment can hold the whole input, which may not be cloneable.
    const keys = Array.from(first?.path ?? [], (segment) => (typeof segment === 'object' ? segment.key : segment));
    issue = first && { message: String(first.message), path: keys.map((key) => (typeof key === 'number' ? key : String(key))) };
  } catch {
    // The payload is accepted, so that the schema's error is recorded when the job runs.
  }
  parentPort!.postMessage({ id, issue } satisfies SchemaAnswer);
}

async function answerGroup({ id, payload }: SchemaQuestion): Promise<void> {
  const schema = options.payload?.['~standard'];
  try {
    let output = (await schema?.validate(payload)) ?? { value: payload };
    // An omitted payload arrives as null, but schemas express "optional" as undefined.
    if (output.issues && payload === null) output = await schema!.validate(undefined);
    if (output.issues) throw new Error(`the payload is invalid: ${output.issues[0]?.message}`);
    parentPort!.postMessage({ id, key: options.group!(output.value as never) } satisfies SchemaAnswer);
  } catch (error) {
    parentPort!.postMessage({ id, issue: { message: String(error), path: [] } } satisfies SchemaAnswer);
  }
}

/** A class cannot be called as a handler. Only classes have a read-only `prototype`. */
function isClass(exported: object): boolean {
  return Object.getOwnPropertyDescriptor(exported, 'prototype')?.writable === false;
}

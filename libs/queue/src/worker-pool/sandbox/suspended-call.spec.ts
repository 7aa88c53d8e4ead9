import { JobSuspended } from '../../handler/durable-context.js';
import { serializeThrown, type ParentChannel } from './child-side/protocol.js';
import { SandboxPort } from './child-side/sandbox-port.js';

it.each([
  [new JobSuspended('approval'), true],
  [new Error('the storage is full'), false],
])('a call that the pool rejects with %s throws JobSuspended in the sandbox: %s', async (error, isSuspension) => {
  const thrown = structuredClone(serializeThrown(error, 1000));
  const send = ({ id }: { id: number }) => queueMicrotask(() => port.receive({ kind: 'answer', id, thrown }));
  const port: SandboxPort = new SandboxPort({ send, beat: () => null } as unknown as ParentChannel, {} as never);
  const caught: unknown = await port.call('readStep', { key: 'step:a' }).catch((reason: unknown) => reason);
  expect(caught).toHaveProperty('message', expect.stringContaining(error.message));
  expect(caught instanceof JobSuspended).toBe(isSuspension);
});

import { AsyncLocalStorage } from 'node:async_hooks';
import { inCleanContext, leaveLoadingContext } from './clean-context.js';

describe('leaveLoadingContext', () => {
  it("never adopts a resource that has the caller's stores", async () => {
    const tenant = new AsyncLocalStorage<string>();
    await tenant.run('first', leaveLoadingContext);
    expect(tenant.run('second', () => inCleanContext(() => tenant.getStore()))).toBeUndefined();
  });
});

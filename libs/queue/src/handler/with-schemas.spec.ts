import { z } from 'zod';
import { DeliveryContext } from '../workflow/handler-context.js';
import type { Job } from '../job/job.js';
import { withSchemas } from './with-schemas.js';

it.each([
  ['a mocked context that answers every property with a function', new Proxy({}, { get: () => () => undefined })],
  [
    'a proxy that reads each property from a real context',
    new Proxy(new DeliveryContext({} as Job, 1, {} as never), { get: (target, name): unknown => Reflect.get(target, name) }),
  ],
])('calls the handler with %s', async (_, ctx) => {
  const handler = withSchemas({ handle: ({ payload }) => payload }, { payload: z.number() });
  expect(await handler.handle({ payload: 7 } as Job, ctx as never)).toBe(7);
});

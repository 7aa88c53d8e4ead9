// The shop of `npm run demo -- --stay`. Its providers are simulated, and everything else is what an application would write.
import { randomInt } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { defineJob } from 'orchd';

const APPROVAL_ABOVE_EUR = 1000;
/** The shop stops importing orders at this backlog, so that it can run unattended while the carrier is down. */
const MAX_BACKLOG = 200;
/** The delay leaves time to use "Run now", and the attempts last for more than three days. */
const SHIP_RETRIES = { maxAttempts: 1000, backoff: { delayMs: 300_000, jitter: 0.5 } };

const importOrders = defineJob('orders.import');
const fulfil = defineJob('order.fulfil', { queue: 'orders' });
const sendEmail = defineJob('email.send', { queue: 'mail' });

const callProvider = (reply) => setTimeout(randomInt(5, 40), reply);

/** Starts the shop with a backlog of orders and a carrier that is down. `createQueue` receives the shop's options, and returns its queue. */
export async function openShop(createQueue) {
  let isCarrierDown = true;
  let lastOrder = 1000;

  function newOrder(totalEur = randomInt(10, 300)) {
    const order = ++lastOrder;
    return fulfil.request({ order, totalEur, email: `customer${order}@example.com` }, { id: `order-${order}` });
  }

  function ship(order) {
    if (isCarrierDown) throw new Error('503 carrier unavailable');
    return callProvider({ parcel: `PKG-${order}` });
  }

  const handlers = [
    fulfil.handler(async ({ payload: { order, totalEur, email } }, ctx) => {
      if (totalEur > APPROVAL_ABOVE_EUR) await ctx.waitForSignal('approval');
      await ctx.step('charge', () => callProvider({ payment: `PAY-${order}` }));
      const receipt = sendEmail.request({ to: email, subject: `Your receipt for order ${order}` }, { dedupeKey: `receipt:${order}` });
      await ctx.step('send-receipt', async () => ({ emailJob: (await queue.enqueue(receipt)).id }));
      return ctx.step('ship', () => ship(order), SHIP_RETRIES);
    }),
    sendEmail.handler(({ payload }) => callProvider({ deliveredTo: payload.to })),
    importOrders.handler(
      async () => {
        const { counts } = await queue.stats();
        if (counts.delayed + counts.ready + counts.active < MAX_BACKLOG) await queue.enqueueMany([newOrder(), newOrder(), newOrder()]);
      },
      { schedules: { storefront: { everyMs: 5000 } } },
    ),
  ];

  const queue = await createQueue({
    handlers,
    queues: { default: 1, orders: 8, mail: 4 },
    keepFinished: 5000,
    keepDead: 1000,
    // A warning for each failed attempt would scroll the instructions out of the terminal.
    log: { debug() {}, warn() {}, error: console.error },
  });
  const largeOrder = await queue.enqueue(newOrder(4800));
  await queue.enqueueMany(Array.from({ length: 40 }, () => newOrder()));
  return { queue, largeOrderId: largeOrder.id, repairCarrier: () => (isCarrierDown = false) };
}

// Runs the scenario of clients_test.go with the official Node.js client and prints each delivery.
import { Buffer } from "node:buffer";
import { log } from "node:console";
import { on } from "node:events";
import { env } from "node:process";
import { setTimeout } from "node:timers/promises";

import { PubSub } from "@google-cloud/pubsub";
import { PassThroughClient } from "google-auth-library";

if (!/^127\.0\.0\.1:\d+$/.test(env.PUBSUB_EMULATOR_HOST ?? "") || env.METADATA_SERVER_DETECTION !== "none") {
  throw new Error("PUBSUB_EMULATOR_HOST must be 127.0.0.1:PORT, and METADATA_SERVER_DETECTION must be none");
}

/** Publishes 30 numbered messages over three ordering keys. */
function publish(topic, start) {
  const numbers = Array.from({ length: 30 }, (_, i) => start + i);
  return Promise.all(numbers.map((n) => topic.publishMessage({ data: Buffer.from(`${n}`), orderingKey: `k${n % 3}` })));
}

/** Opens the subscription's streams and returns a function that waits for the next delivery. */
function subscribe(subscription) {
  const events = on(subscription, "message");
  return async () => (await events.next()).value[0];
}

/** Prints and acknowledges the next deliveries. */
async function report(next, phase, count) {
  for (let i = 0; i < count; i++) {
    const message = await next();
    log(`${phase} ${message.orderingKey} ${message.data}`);
    message.ack();
  }
}

const client = new PubSub({ projectId: "shop", authClient: new PassThroughClient() });
const [orders] = await client.createTopic("orders");
orders.setPublishOptions({ messageOrdering: true });
const [dead] = await client.createTopic("dead");
const [audit] = await dead.createSubscription("audit");
const [billing] = await orders.createSubscription("billing", {
  enableMessageOrdering: true,
  retainAckedMessages: true,
  deadLetterPolicy: { deadLetterTopic: dead.name, maxDeliveryAttempts: 5 },
});
const nextDelivery = subscribe(billing);
const nextDeadLetter = subscribe(audit);

await publish(orders, 0);
await report(nextDelivery, "live", 30);
// See recovery_test.go.
if (env.SCENARIO_PAUSE) {
  (await nextDeadLetter()).ack();
}
// seek() sends a Date's milliseconds as microseconds, so only whole seconds are exact.
const secondBatch = new Date((Math.floor(Date.now() / 1000) + 1) * 1000);
while (Date.now() <= secondBatch) {
  await setTimeout(10);
}
await publish(orders, 30);
await report(nextDelivery, "live", 30);
const [marker] = await orders.createSubscription("marker");
await marker.createSnapshot("checkpoint");
await publish(orders, 60);
await report(nextDelivery, "live", 30);

await billing.seek(secondBatch);
await report(nextDelivery, "time", 60);
await billing.seek("checkpoint");
await report(nextDelivery, "snapshot", 30);

await orders.publishMessage({ data: Buffer.from("poison"), orderingKey: "k0", attributes: { origin: "test" } });
for (let i = 0; i < 5; i++) {
  const message = await nextDelivery();
  log(`nack ${message.data} ${message.deliveryAttempt}`);
  message.nack();
}
const letter = await nextDeadLetter();
log(`dead ${letter.data} ${letter.attributes.origin} ${letter.attributes.CloudPubSubDeadLetterSourceDeliveryCount}`);
letter.ack();

await Promise.all([billing.close(), audit.close()]);
await client.close();

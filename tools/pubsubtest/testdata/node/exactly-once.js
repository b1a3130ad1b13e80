// Runs the client of exactly_once_test.go with the official Node.js library.
import { log } from "node:console";
import { on } from "node:events";
import { env } from "node:process";

import { PubSub } from "@google-cloud/pubsub";
import { PassThroughClient } from "google-auth-library";

if (!/^127\.0\.0\.1:\d+$/.test(env.PUBSUB_EMULATOR_HOST ?? "") || env.METADATA_SERVER_DETECTION !== "none") {
  throw new Error("PUBSUB_EMULATOR_HOST must be 127.0.0.1:PORT, and METADATA_SERVER_DETECTION must be none");
}

const client = new PubSub({ projectId: "shop", authClient: new PassThroughClient() });
const billing = client.subscription("billing");
const events = on(billing, "message");

async function receiveAll() {
  const messages = [];
  while (messages.length < 120) {
    messages.push((await events.next()).value[0]);
  }
  return messages;
}

const old = await receiveAll();
await billing.seek(new Date(1000));
const current = await receiveAll();
const ack = (message, name) => message.ackWithResponse().then(() => log(name));
await Promise.allSettled(old.flatMap((message, i) => [ack(message, "old"), ack(current[i], "new")]));
await billing.close();
await client.close();

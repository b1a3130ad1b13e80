// Consumes for tools/incidenttest, and posts each message to its handler. The arguments are the nodes' addresses.
// It answers each line of its input with "ok": "start SUBSCRIPTION URL MEMBER CONCURRENCY", "stop SUBSCRIPTION" or "ping".

import { createInterface } from "node:readline";
import { Client, type Delivery, type Subscriber } from "../client/src/index.js";

async function handle(url: string, message: Delivery): Promise<void> {
  const response = await fetch(url, { method: "POST", body: message.text(), signal: message.signal });
  const text = await response.text();
  if (response.status === 429) message.nack({ delayMs: 1000 * Number(response.headers.get("Retry-After")) });
  else if (!response.ok) throw new Error(text);
}

const client = new Client({ servers: process.argv.slice(2).map((address) => `http://${address}`) });
const subscribers = new Map<string, Subscriber>();

for await (const line of createInterface({ input: process.stdin })) {
  const [command, name = "", url = "", member, concurrency] = line.split(" ");
  if (command === "start") {
    const subscriber = client.subscribe(name, { member, onError: () => {} });
    subscribers.set(name, subscriber);
    // If it fails, the process ends, and the test with it.
    void subscriber.run((message) => handle(url, message), { concurrency: Number(concurrency) });
  } else if (command === "stop") {
    await subscribers.get(name)?.close();
  }
  console.log("ok");
}
process.exit();

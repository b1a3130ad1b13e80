// A member or a publisher of tools/handlertest, like the Go program in its folder worker.

import { once } from "node:events";
import { readFileSync, writeSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as delay } from "node:timers/promises";
import { Client, type Delivery } from "../client/src/index.js";

/** They are explained in tools/handlertest. */
interface Settings {
  Name: string;
  Form: "run" | "batch" | "loop" | "service" | "publish";
  Poison: "" | "fail" | "crash" | "exit" | "hang";
  Topic: string;
  CA: string;
  TokenFile: string;
  Servers: string[];
  Concurrency: number;
  DelayMs: number;
  MaxExtensionMs: number;
  Keys: number;
  ReuseBuffers: boolean;
}

let settings: Settings;
let stopped: AbortController;
let client: Client;
let calls = 0;

function print(event: object): void {
  writeSync(1, JSON.stringify({ ...event, at: Date.now() }) + "\n");
}

/** The application's handler. */
async function handle(message: Delivery): Promise<void> {
  const call = ++calls;
  const { partition, signal } = message;
  const key = new TextDecoder().decode(message.key);
  print({ event: "start", call, partition, offset: Number(message.offset), key, payload: message.text() });
  if ((message.offset === 0n && settings.Poison) || message.text().endsWith(":bad")) {
    print({ event: "end", call, result: "failed" });
    if (settings.Poison === "exit") process.exit(1);
    if (settings.Poison === "hang") await new Promise(() => {});
    throw new Error("poison");
  }
  try {
    await delay(settings.DelayMs, undefined, { signal });
  } catch (error) {
    print({ event: "end", call, result: "interrupted" });
    throw error;
  }
  print({ event: "end", call, result: "succeeded" });
}

async function consume(signal: AbortSignal): Promise<void> {
  const subscriber = client.subscribe(`${settings.Topic}/work`, {
    signal,
    maxExtensionMs: settings.MaxExtensionMs || undefined,
    onError: (error) => console.error(String(error)),
  });
  print({ event: "subscribed" });
  if (settings.Form !== "loop") return subscriber.run(handle, { concurrency: settings.Concurrency });
  for await (const message of subscriber) {
    try {
      await handle(message);
      message.ack();
    } catch (error) {
      if (settings.Poison === "crash") throw error;
      message.nack({ delayMs: 0 });
    }
  }
}

/** Starts a subscriber at each SIGUSR1, after the previous one has ended. */
async function serve(): Promise<void> {
  await once(process, "SIGUSR1", { signal: stopped.signal });
  while (!stopped.signal.aborted) {
    const restarted = new AbortController();
    process.once("SIGUSR1", () => restarted.abort());
    await consume(AbortSignal.any([stopped.signal, restarted.signal]));
  }
}

function work(): Promise<void> {
  if (settings.Form === "publish") return publish();
  return settings.Form === "service" ? serve() : consume(stopped.signal);
}

/** Publishes without waiting for an outage to end. */
async function publish(): Promise<void> {
  const producer = await client.producer(settings.Topic);
  const buffer = new Uint8Array(100);
  for (let i = 0; !stopped.signal.aborted; i++) {
    const key = `k${String(i % settings.Keys).padStart(3, "0")}`;
    const text = `${key}:${settings.Name}:${String(i).padStart(6, "0")}`;
    const bytes = settings.ReuseBuffers ? buffer : new Uint8Array(buffer.length);
    const payload = bytes.subarray(0, new TextEncoder().encodeInto(text, bytes).written);
    const published = producer.publish({ key, payload }).then(
      () => print({ event: "published", payload: text }),
      (error: unknown) => console.error(String(error)),
    );
    await Promise.race([published, delay(200)]);
    await delay(settings.DelayMs);
  }
  await producer.close().catch(() => {}); // the test has the result of each message that counts
}

process.on("SIGTERM", () => stopped.abort());
process.on("SIGUSR1", () => {}); // without a listener, Node.js starts its debugger

// Node.js is slow to start, so a process takes one job after another.
for await (const line of createInterface({ input: process.stdin })) {
  settings = JSON.parse(line) as Settings;
  const { CA, Servers, TokenFile } = settings;
  stopped = new AbortController();
  client = new Client({
    servers: Servers.map((address) => `${CA ? "https" : "http"}://${address}`),
    token: CA ? () => readFileSync(TokenFile, "utf8") : undefined,
  });
  print({ event: "ready" });
  const error = await work().catch(String);
  // An outage can leave the last acks unconfirmed. Their messages then come again, which the test allows.
  print({ event: "exit", result: stopped.signal.aborted ? "" : error });
}

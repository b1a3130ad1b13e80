// Members and publishers of tools/handlertest, like the Go program in its folder worker.

import { once } from "node:events";
import { readFileSync, writeSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as delay } from "node:timers/promises";
import { Client, type Delivery } from "../client/src/index.js";

/** They are explained in tools/handlertest. */
interface Settings {
  Verb: undefined;
  Name: string;
  Form: "" | "run" | "batch" | "loop" | "service" | "publish";
  Poison: "" | "fail" | "crash" | "exit" | "hang";
  Topic: string;
  Subscription: string;
  Member: string;
  CA: string;
  TokenFile: string;
  Servers: string[];
  Concurrency: number;
  BatchSize: number;
  DelayMs: number;
  MaxExtensionMs: number;
  Keys: number;
  SharesProcess: boolean;
  Asks: boolean;
  ReuseBuffers: boolean;
  RestartsAtFailure: boolean;
}

interface Result {
  Error: string;
  DelayMs: number;
}

type Command =
  Settings | { Verb: "ping" } | { Verb: "stop"; Name: string } | ({ Verb: "result"; Call: number } & Result);

const workers = new Map<string, Worker>();
/** The calls that have asked the test. */
const asking = new Map<number, (result?: Result) => void>();
let calls = 0;
/** The client of all workers that ask. Twenty clients would starve them on a busy machine. */
let askersClient: Client | undefined;

function print(event: object): void {
  writeSync(1, JSON.stringify({ ...event, at: Date.now() }) + "\n");
}

class Worker {
  readonly stopped = new AbortController();
  readonly #settings: Settings;
  readonly #client: Client;

  constructor(settings: Settings) {
    const { CA, Servers, TokenFile } = settings;
    this.#settings = settings;
    const options = {
      servers: Servers.map((address) => `${CA ? "https" : "http"}://${address}`),
      token: CA ? () => readFileSync(TokenFile, "utf8") : undefined,
    };
    this.#client = settings.Asks ? (askersClient ??= new Client(options)) : new Client(options);
  }

  async run(): Promise<void> {
    this.#print({ event: "ready" });
    const error = await this.#work().catch(String);
    workers.delete(this.#settings.Name);
    // An outage can leave the last acks unconfirmed. Their messages then come again, which the test allows.
    this.#print({ event: "exit", result: this.stopped.signal.aborted ? "" : error });
  }

  #print(event: object): void {
    print({ ...event, name: this.#settings.Name });
  }

  async #work(): Promise<void> {
    const { signal } = this.stopped;
    if (this.#settings.Form === "publish") return this.#publish();
    if (this.#settings.Form === "service") return this.#serve();
    await this.#consume(signal);
    while (this.#settings.RestartsAtFailure) {
      await delay(100, undefined, { signal });
      await this.#consume(signal);
    }
  }

  /** Starts a subscriber at each SIGUSR1, after the previous one has ended. */
  async #serve(): Promise<void> {
    const { signal } = this.stopped;
    await once(process, "SIGUSR1", { signal });
    while (!signal.aborted) {
      const restarted = new AbortController();
      process.once("SIGUSR1", () => restarted.abort());
      await this.#consume(AbortSignal.any([signal, restarted.signal]));
    }
  }

  async #consume(signal: AbortSignal): Promise<void> {
    const settings = this.#settings;
    const subscriber = this.#client.subscribe(`${settings.Topic}/${settings.Subscription}`, {
      signal,
      member: settings.Member || undefined,
      maxExtensionMs: settings.MaxExtensionMs || undefined,
      onError: (error) => {
        if (!settings.SharesProcess) console.error(String(error)); // the others fail thousands of jobs
        if (settings.RestartsAtFailure) void subscriber.close();
      },
    });
    this.#print({ event: "subscribed" });
    const { BatchSize: batchSize, Concurrency: concurrency } = settings;
    if (batchSize > 0) return subscriber.runBatch((batch) => this.#handle(batch), { batchSize, concurrency });
    if (settings.Form !== "loop") return subscriber.run((message) => this.#handle([message]), { concurrency });
    for await (const message of subscriber) {
      try {
        await this.#handle([message]);
        message.ack();
      } catch (error) {
        if (settings.Poison === "crash") throw error;
        message.nack({ delayMs: 0 });
      }
    }
  }

  /** The application's handler. */
  async #handle(batch: Delivery[]): Promise<void> {
    const { Asks, DelayMs, Poison } = this.#settings;
    const call = ++calls;
    for (const message of batch) {
      const { partition, offset } = message;
      const key = new TextDecoder().decode(message.key);
      this.#print({ event: "start", call, partition, offset: Number(offset), key, payload: message.text() });
    }
    const end = (result: string): void => this.#print({ event: "end", call, result });
    const first = batch[0]!;
    if (!Asks && ((first.offset === 0n && Poison) || batch.some((message) => message.text().endsWith(":bad")))) {
      end("failed");
      if (Poison === "exit") process.exit(1);
      if (Poison === "hang") await new Promise(() => {});
      throw new Error("poison");
    }
    const { signal } = first;
    const result = Asks ? await this.#ask(call, signal) : undefined;
    if (DelayMs > 0 && !first.text().endsWith(":instant")) await delay(DelayMs, undefined, { signal }).catch(() => {});
    if (signal.aborted) {
      end("interrupted");
      throw signal.reason;
    }
    if (result?.Error) {
      end("failed");
      throw new Error(result.Error);
    }
    end(result?.DelayMs ? "delayed" : "succeeded");
    if (result?.DelayMs) first.nack({ delayMs: result.DelayMs });
  }

  /** Returns the test's result for a call, unless the signal aborts first. */
  async #ask(call: number, signal: AbortSignal): Promise<Result | undefined> {
    const { promise, resolve } = Promise.withResolvers<Result | undefined>();
    const giveUp = (): void => resolve(undefined);
    signal.addEventListener("abort", giveUp);
    asking.set(call, resolve);
    this.#print({ event: "ask", call });
    const result = await promise;
    asking.delete(call);
    signal.removeEventListener("abort", giveUp);
    return result;
  }

  /** Publishes without waiting for an outage to end. */
  async #publish(): Promise<void> {
    const settings = this.#settings;
    const producer = await this.#client.producer(settings.Topic);
    const buffer = new Uint8Array(100);
    for (let i = 0; !this.stopped.signal.aborted; i++) {
      const key = `k${String(i % settings.Keys).padStart(3, "0")}`;
      const text = `${key}:${settings.Name}:${String(i).padStart(6, "0")}`;
      const bytes = settings.ReuseBuffers ? buffer : new Uint8Array(buffer.length);
      const payload = bytes.subarray(0, new TextEncoder().encodeInto(text, bytes).written);
      const published = producer.publish({ key, payload }).then(
        () => this.#print({ event: "published", payload: text }),
        (error: unknown) => console.error(String(error)),
      );
      await Promise.race([published, delay(200)]);
      await delay(settings.DelayMs);
    }
    await producer.close().catch(() => {}); // the test has the result of each message that counts
  }
}

process.on("SIGTERM", () => workers.forEach((worker) => worker.stopped.abort()));
process.on("SIGUSR1", () => {}); // without a listener, Node.js starts its debugger

for await (const line of createInterface({ input: process.stdin })) {
  const command = JSON.parse(line) as Command;
  if (command.Verb === "ping") print({ event: "pong" });
  else if (command.Verb === "stop") workers.get(command.Name)?.stopped.abort();
  else if (command.Verb === "result") asking.get(command.Call)?.(command);
  else {
    const worker = new Worker(command);
    workers.set(command.Name, worker);
    void worker.run();
  }
}
process.exit();

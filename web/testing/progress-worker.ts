// Runs the TypeScript workers of one case of tools/progresstest, which explains the commands and reports. Each is a
// line of JSON. The arguments are the subscription and the nodes' addresses.

import { createInterface } from "node:readline";
import { setTimeout as delay } from "node:timers/promises";
import { Client, type Delivery } from "../client/src/index.js";

interface Command {
  Verb: "start" | "down" | "up";
  Worker: number;
  BatchSize: number;
  JobMs: number;
  IsBroken: boolean;
  Exits: boolean;
}

const [subscription = "", ...addresses] = process.argv.slice(2);
const servers: string[] = addresses.map((address) => `http://${address}`);
let isDown = false;

function report(line: object): void {
  process.stdout.write(JSON.stringify(line) + "\n");
}

/** The application's handler. */
async function handle({ Worker: worker, JobMs: jobMs, IsBroken: isBroken }: Command, batch: Delivery[]): Promise<void> {
  const startMs = Date.now();
  report({ startMs });
  const payloads = batch.map((message) => message.text());
  const has = (kind: string): boolean => payloads.some((payload) => payload.startsWith(kind));
  const failed = isDown || isBroken || has("bad");
  if (!failed && has("good") && jobMs > 0) await delay(jobMs);
  report({ worker, payloads, startMs, endMs: Date.now(), failed });
  if (failed) throw new Error("the job has failed");
}

async function work(command: Command): Promise<void> {
  const { BatchSize: batchSize } = command;
  // Without onError, each failed job would be printed.
  const onError = (): void => {
    if (command.Exits) void subscriber.close();
  };
  const subscriber = new Client({ servers }).subscribe(subscription, { onError });
  if (batchSize > 0) await subscriber.runBatch((batch) => handle(command, batch), { batchSize });
  else await subscriber.run((message) => handle(command, [message]));
  if (!command.Exits) return;
  await delay(100);
  await work(command);
}

report({});
for await (const line of createInterface({ input: process.stdin })) {
  const command = JSON.parse(line) as Command;
  if (command.Verb === "start") work(command).catch((error: unknown) => report({ error: String(error) }));
  else isDown = command.Verb === "down";
}
process.exit();

import { setTimeout } from "node:timers/promises";
import { codeToString } from "@connectrpc/connect/protocol-connect";
import { expect, test } from "@playwright/test";
import { Cluster, range } from "../../testing/cluster.js";
import { cases, Link, type Fault } from "../../testing/link.js";
import { Mode } from "../src/api.js";
import { Client, TapedeckError } from "../src/index.js";
import { PullSize } from "../src/pull-size.js";

let cluster: Cluster;
let direct: Client;
let subscriptions = 0;

test.beforeAll(async () => {
  cluster = new Cluster();
  await cluster.start(1);
  direct = new Client({ servers: cluster.urls });
  for (const name of ["orders", "other", "backlog"])
    await direct.admin.createTopic({ name, partitions: 1, replicas: 1 });
  await (await direct.producer("orders")).publish({});
});
test.afterAll(() => cluster.stop());

async function createSubscription(topic: string, mode?: Mode): Promise<string> {
  const name = `s${++subscriptions}`;
  await direct.admin.createSubscription({ topic, name, mode, start: { case: "earliest", value: {} } });
  return `${topic}/${name}`;
}

/** Uses the topic orders, which has one message. It calls `inject` to start the fault. */
type EntryPoint = (client: Client, inject: () => void, subscription: string) => Promise<unknown>;

/** Waits for the ack of one message. The subscriber is closed by then. */
async function consume(client: Client, subscription: string): Promise<void> {
  const subscriber = client.subscribe(subscription, { onError: () => {} });
  for await (const message of subscriber) {
    await message.ackAndWait();
    break;
  }
}

const entryPoints: Record<string, EntryPoint> = {
  "producer start": (client, inject) => {
    inject();
    return client.producer("other");
  },
  producer: async (client, inject) => {
    const producer = await client.producer("other");
    inject();
    await producer.publish({});
  },
  "subscriber start": (client, inject, subscription) => {
    inject();
    return consume(client, subscription);
  },
  // `check` injects the fault once the subscriber has read its settings.
  subscriber: (client, _, subscription) => consume(client, subscription),
  "tail start": (client, inject) => {
    inject();
    return client.tail("orders");
  },
  tail: async (client, inject) => {
    const tail = await client.tail("orders", { from: "earliest" });
    inject();
    for await (const message of tail) return message;
    throw new Error("the tail has ended");
  },
  read: (client, inject) => {
    inject();
    return client.fetch("orders", { partition: 0, offset: 0n });
  },
  ack: async (client, inject, subscription) => {
    const { member, generation } = await client.pubsub.pull({ subscription });
    inject();
    await client.pubsub.ack({ subscription, member, generation, upTo: [{ nextOffset: 1n }] });
  },
};

async function check(fault: Fault, name: string, use: EntryPoint): Promise<void> {
  const [link, healthy] = [await Link.to(cluster.urls[0]!), await Link.to(cluster.urls[0]!)];
  const isFrozen = fault.connection === "frozen";
  const survives = !fault.endsWith || fault.survivors?.includes(name);
  let injectedAt = 0;
  const inject = () => {
    injectedAt ||= performance.now();
    link.inject(fault, survives ? cases.repeats : Infinity);
  };
  const client = new Client({
    servers: isFrozen ? [link.url, healthy.url] : link.url,
    attemptTimeoutMs: 20_000,
    interceptors: [
      (next) => (request) => {
        if (name === "subscriber" && request.method.name === "Pull") inject();
        return next(request);
      },
    ],
  });
  const outcome = await use(client, inject, await createSubscription("orders")).then(
    () => "survived",
    (error: unknown) => (error instanceof TapedeckError ? codeToString(error.code) : String(error)),
  );
  // A busy machine needs room. The timeouts of attempts and calls are far longer.
  const isPrompt = performance.now() - injectedAt < cases.maxPauseMs * (isFrozen ? 2 : 4);
  link.close();
  healthy.close();
  expect.soft({ outcome, isPrompt, hasFailed: link.hasFailed }, name).toEqual({
    outcome: survives ? "survived" : fault.endsWith,
    isPrompt: true,
    hasFailed: true,
  });
}

for (const fault of cases.faults) {
  test(`every entry point follows the policy for ${fault.name}`, async () => {
    await Promise.all(Object.entries(entryPoints).map(([name, use]) => check(fault, name, use)));
  });
}

test("a link that delays every node's responses is not taken for a frozen node", async () => {
  let fetches = 0;
  const congested: typeof fetch = async (input, init) => {
    if (typeof input === "string" && input.endsWith("/Fetch")) fetches++;
    await setTimeout(cases.maxPauseMs + 500);
    return fetch(input, init);
  };
  const servers = [cluster.urls[0]!, cluster.urls[0]!];
  await new Client({ servers, fetch: congested, attemptTimeoutMs: 20_000 }).fetch("orders", {
    partition: 0,
    offset: 0n,
  });
  expect(fetches).toBe(1);
});

test("the size of pulls follows the link", () => {
  for (const { name, pulls } of cases.pullSizes) {
    const size = new PullSize();
    for (const { kib = 0, ms = 0, timesOut, nextKib, restarts = false } of pulls) {
      if (!timesOut) size.received(kib << 10, ms, Infinity);
      const wasLarge = timesOut ? size.timedOut() : false;
      expect([size.limit >> 10, wasLarge], name).toEqual([nextKib, restarts]);
    }
  }
});

test("a backlog starts soon at 2 Mbit/s, and quickly follows a faster link", async () => {
  const count = 1200;
  const subscription = await createSubscription("backlog", Mode.SHARED);
  const producer = await direct.producer("backlog");
  await Promise.all(range(count).map(() => producer.publish({ payload: new Uint8Array(8000) })));
  const link = await Link.to(cluster.urls[0]!);
  link.mbit = 2;
  const subscriber = new Client({ servers: link.url }).subscribe(subscription);
  const began = performance.now();
  const offsets: bigint[] = [];
  try {
    for await (const message of subscriber) {
      offsets.push(message.offset);
      message.ack();
      if (offsets.length === 1) expect(performance.now() - began).toBeLessThan(5000);
      if (offsets.length === 60) link.mbit = Infinity;
      if (offsets.length === count) break;
    }
  } finally {
    link.close();
  }
  expect(new Set(offsets).size).toBe(count);
});

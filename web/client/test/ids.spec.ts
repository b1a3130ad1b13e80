// Messages with an ID are stored once.

import { expect, test } from "@playwright/test";
import { Cluster, range } from "../../testing/cluster.js";
import { Client } from "../src/index.js";

let cluster: Cluster;
let client: Client;

test.beforeAll(async () => {
  cluster = new Cluster();
  await cluster.start(1);
  client = new Client({ servers: cluster.urls });
});
test.afterAll(() => cluster.stop());

test("a repeat gets the first position, from another producer and over HTTP", async () => {
  await client.admin.createTopic({ name: "orders", partitions: 4, replicas: 1 });
  const publishAll = async () => {
    const producer = await client.producer("orders");
    return Promise.all(range(20).map((i) => producer.publish({ id: `order-${i}`, json: i })));
  };
  const first = await publishAll();
  expect(new Set(first.map(({ partition }) => partition)).size).toBe(4);
  expect(await publishAll()).toEqual(first.map((result) => ({ ...result, duplicate: true })));

  // The gateway chooses the same partitions as the client.
  const response = await fetch(`${cluster.urls[0]}/v1/topics/orders/publish`, {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ messages: range(20).map((i) => ({ id: `order-${i}` })) }),
  });
  expect(await response.json()).toEqual({
    results: first.map(({ partition, offset }) => ({ partition, offset: String(offset), duplicate: true })),
  });
});

test("a received message shows its ID, and its copy is stored", async () => {
  await client.admin.createTopic({ name: "copies", replicas: 1 });
  const producer = await client.producer("copies");
  const stored = async () => (await client.fetch("copies", { partition: 0, offset: 0n })).messages;
  await producer.publish({ id: "a", payload: "x" });
  const received = (await stored())[0]!;
  expect(received.attributes).toEqual({});

  const copy = { ...(received as object) };
  const repeats = [received, copy, { id: received.id }, { ...copy, id: "b" }, { ...copy, id: "b" }];
  const results = await Promise.all(repeats.map((message) => producer.publish(message as never)));
  expect(results.map(({ duplicate }) => duplicate)).toEqual([false, false, true, false, true]);
  expect((await stored()).map(({ id }) => id)).toEqual(["a", "a", "a", "b"]);
  await expect(producer.publish({ id: 7 as never })).rejects.toThrow(/id must be a string/);
  await expect(producer.publish({ id: "" })).rejects.toThrow(/not empty/);
});

test("a scheduled repeat gets the ID of the first", async () => {
  await client.admin.createTopic({ name: "reminders", replicas: 1 });
  const schedule = () => client.schedule("reminders", { id: "a", payload: "x", delayMs: 60_000 });
  expect(await schedule()).toEqual(await schedule());
});

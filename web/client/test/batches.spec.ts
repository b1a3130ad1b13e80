// Batches, busy handlers and stopping subscribers, against a real node.

import { setTimeout as delay } from "node:timers/promises";
import type { Interceptor } from "@connectrpc/connect";
import { expect, test } from "@playwright/test";
import { Cluster, range } from "../../testing/cluster.js";
import { KeyHash, Mode, type PullRequest } from "../src/api.js";
import { Client, partitionFor, type Delivery, type Subscriber } from "../src/index.js";

let cluster: Cluster;
let client: Client;
let topics = 0;

test.beforeAll(async () => {
  await (cluster = new Cluster()).start(1);
  client = new Client({ servers: cluster.urls });
});
test.afterAll(() => cluster.stop());

const modes = { ordered: {}, shared: { mode: Mode.SHARED }, "key-ordered": { mode: Mode.SHARED, keyOrdered: true } };
const shortSession = { ackDeadline: { seconds: 2n }, sessionTimeout: { seconds: 2n } };
const until = (condition: () => unknown) =>
  expect.poll(async () => Boolean(await condition()), { intervals: [20] }).toBe(true);
const numbers = (messages: Delivery[]) => messages.map((message) => message.json<number>());

/** Returns a client that reports its requests of one method. */
function observe(method: string, onRequest: (message: unknown) => void): Client {
  const interceptor: Interceptor = (next) => (request) => {
    if (request.method.name === method) onRequest(request.message);
    return next(request);
  };
  return new Client({ servers: cluster.urls, interceptors: [interceptor] });
}

/** Returns a promise, and the function that resolves it. */
function gate(): [Promise<void>, () => void] {
  let open = () => {};
  return [new Promise((resolve) => (open = resolve)), () => open()];
}

/** Creates a topic and a subscription. `publish` numbers the messages from 0, and cycles through the keys. */
async function setUp({ partitions = 1, keys = 1 }, settings = {}) {
  const topic = `topic-${++topics}`;
  const subscription = `${topic}/s`;
  await client.admin.createTopic({ name: topic, partitions, replicas: 1 });
  await client.admin.createSubscription({ topic, name: "s", ...settings });
  const producer = await client.producer(topic);
  let published = 0;
  const publishOne = (json: number) => producer.publish({ key: `${json % keys}`, json });
  const state = () => client.admin.getSubscription({ subscription });
  return {
    subscription,
    producer,
    publish: (count: number) => Promise.all(range(count).map(() => publishOne(published++))),
    leased: (count: number) =>
      until(async () => (await state()).partitions.reduce((sum, { leased }) => sum + Number(leased), 0) === count),
    drained: () => until(async () => (await state()).lag === 0n),
  };
}

for (const [name, mode] of Object.entries(modes)) {
  test(`${name}: a batch has all that arrived during the previous one`, async () => {
    const { subscription, publish, leased, drained } = await setUp({ partitions: 4, keys: 16 }, mode);
    const [released, release] = gate();
    const sizes: number[] = [];
    const subscriber = client.subscribe(subscription);
    const done = subscriber.runBatch(({ length }) => sizes.push(length) && released, { batchSize: 20 });
    await publish(1);
    await until(() => sizes.length > 0);
    await publish(25);
    await leased(21);
    await delay(200); // for the last response
    release();
    await drained();
    await Promise.all([subscriber.close(), done]);
    expect(sizes.slice(0, 2)).toEqual([1, 20]);
  });

  test(`${name}: waitMs starts a full batch at once, and another one late`, async () => {
    const { subscription, publish, drained } = await setUp({ partitions: 4, keys: 16 }, mode);
    const sizes: number[] = [];
    const subscriber = client.subscribe(subscription);
    const done = subscriber.runBatch(({ length }) => sizes.push(length), { batchSize: 4, waitMs: 3000 });
    for (let i = 0; i < 6; i++) await publish(1);
    await until(() => sizes.length > 0);
    expect(sizes).toEqual([4]);
    await drained();
    await Promise.all([subscriber.close(), done]);
    expect(sizes).toEqual([4, 2]);
  });

  const failures: Record<string, (messages: Delivery[]) => unknown> = {
    "a nack": async ([, second, third]) => {
      second.nack({ delayMs: 0 });
      await third.ackAndWait().catch(() => {});
    },
    "an exception": ([first, , third]) => {
      first.ack();
      third.ack();
      throw new Error("failed");
    },
  };
  for (const [failure, fail] of Object.entries(failures)) {
    test(`${name}: after ${failure} in a batch, the messages that must follow it come again`, async () => {
      const { subscription, publish, drained } = await setUp({}, mode);
      await publish(3);
      const seen: string[] = [];
      const subscriber = client.subscribe(subscription, { onError: () => {} });
      const handle = (messages: Delivery[]) => {
        const count = seen.push(...messages.map(({ offset, attempt }) => `${offset}/${attempt}`));
        return count === 3 ? fail(messages) : undefined;
      };
      const done = subscriber.runBatch(handle, { batchSize: 3 });
      await drained();
      await Promise.all([subscriber.close(), done]);
      expect(seen).toEqual(["0/1", "1/1", "2/1", "1/2", ...(name === "shared" ? [] : ["2/1"])]);
    });
  }

  test(`${name}: a closing subscriber passes its other work on`, async () => {
    const [partitions, keys] = [4, 16];
    const { subscription, producer, publish, leased, drained } = await setUp({ partitions, keys }, mode);
    const [released, release] = gate();
    const started: Delivery[] = [];
    const first = client.subscribe(subscription);
    const firstDone = first.run((message) => message.text() === "quick" || (started.push(message) && released));
    // After quick jobs, it prefetches all that follow.
    await Promise.all(range(8).map(() => producer.publish({ payload: "quick" })));
    await drained();
    await publish(32);
    await leased(32);
    await until(() => started.length > 0);
    const closed = first.close();

    const handled: Delivery[] = [];
    const second = client.subscribe(subscription);
    const secondDone = second.run((message) => handled.push(message));
    await publish(32);
    const [slow] = started;
    const waitsForSlow = (i: number) => {
      if (name === "ordered") return partitionFor(`${i % keys}`, partitions, KeyHash.MURMUR2) === slow.partition;
      return name === "shared" ? i === slow.json() : `${i % keys}` === slow.keyText();
    };
    const sorted = () => numbers(handled).sort((a, b) => a - b);
    await expect.poll(sorted).toEqual(range(64).filter((i) => !waitsForSlow(i)));
    release();
    await drained();
    await Promise.all([closed, firstDone, second.close(), secondDone]);
    expect([started.length, handled.length, slow.signal.aborted]).toEqual([1, 63, false]);
    expect(handled.filter(({ attempt }) => attempt > 1)).toEqual([]);
  });
}

for (const name of ["ordered", "key-ordered"] as const) {
  test(`${name}: batches keep the order of each key through a join, a seek and a close`, async () => {
    const [count, keys] = [400, 40];
    const { subscription, publish, drained } = await setUp({ partitions: 4, keys }, modes[name]);
    await publish(count);
    const running = new Set<string>();
    const overlaps: string[] = [];
    const last = new Map<string, number>();
    const batches = [0, 0];
    const work = (worker: number) => {
      const subscriber = client.subscribe(subscription, { maxMessages: 40 });
      const handle = async (messages: Delivery[]) => {
        const own = new Set(messages.map((message) => message.keyText()));
        for (const key of own) if (running.has(key)) overlaps.push(key);
        for (const key of own) running.add(key);
        await delay(40);
        for (const message of messages) last.set(message.keyText(), message.json());
        for (const key of own) running.delete(key);
        batches[worker]++;
      };
      const done = subscriber.runBatch(handle, { batchSize: 5, concurrency: 2 });
      return () => Promise.all([subscriber.close(), done]);
    };
    const stopFirst = work(0);
    await until(() => batches[0] > 2);
    const stopSecond = work(1);
    await until(() => batches[1] > 2);
    await client.seek(subscription, "earliest");
    await stopFirst();
    await drained();
    await stopSecond();
    expect(overlaps).toEqual([]);
    expect(range(keys).map((key) => last.get(`${key}`))).toEqual(range(keys).map((key) => count - keys + key));
  });
}

test("a batch that exceeds maxExtensionMs is aborted and nacked as a whole, and reported once", async () => {
  const { subscription, publish, drained } = await setUp({}, modes["key-ordered"]);
  await publish(3);
  const calls: { messages: number[]; signal: AbortSignal }[] = [];
  const errors: unknown[] = [];
  const subscriber = client.subscribe(subscription, { maxExtensionMs: 300, onError: (error) => errors.push(error) });
  const hangOnce = (messages: Delivery[], signal: AbortSignal) =>
    calls.push({ messages: numbers(messages), signal }) === 1 && gate()[0];
  const done = subscriber.runBatch(hangOnce, { batchSize: 3 });
  await drained();
  await Promise.all([subscriber.close(), done]);
  expect(calls.flatMap(({ messages }) => messages)).toEqual([0, 1, 2, 0, 1, 2]);
  expect([calls[0].signal.aborted, errors.length]).toEqual([true, 1]);
});

const consumers: Record<string, (subscriber: Subscriber, work: () => void) => Promise<void>> = {
  run: (subscriber, work) => subscriber.run(work, { concurrency: 100 }),
  runBatch: (subscriber, work) => subscriber.runBatch((messages) => messages.forEach(work), { batchSize: 2 }),
  "for await": async (subscriber, work) => {
    for await (const message of subscriber) {
      work();
      message.ack();
    }
  },
};
for (const [i, [consumer, consume]] of Object.entries(consumers).entries()) {
  const [name, mode] = Object.entries(modes)[i];
  test(`${name}: synchronous work in ${consumer} does not let the session expire`, async () => {
    const count = 120;
    const { subscription, publish, drained } = await setUp({}, { ...mode, ...shortSession });
    await publish(count);
    let calls = 0;
    const heartbeats: number[] = []; // the calls before each
    const observed = observe("ExtendLease", () => heartbeats.push(calls));
    // With a full buffer, no pull keeps the session alive.
    const subscriber = observed.subscribe(subscription, { maxMessages: count });
    const done = consume(subscriber, () => {
      calls++;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 25);
    });
    await drained();
    await Promise.all([subscriber.close(), done]);
    const longestGap = Math.max(...heartbeats.map((before, i) => (heartbeats[i + 1] ?? calls) - before));
    expect(longestGap * 25).toBeLessThan(1500);
    expect(calls).toBe(count);
  });
}

test("large messages lower the buffer of the other partitions only when they fill a part of it", async () => {
  const { subscription, producer } = await setUp({ partitions: 2 });
  const buffers: (number | undefined)[] = [];
  const observed = observe("Pull", (request) => buffers.push((request as PullRequest).flowControl?.buffer));
  const [released, release] = gate();
  let small = 0;
  const subscriber = observed.subscribe(subscription);
  const done = subscriber.run(({ partition }) => (partition === 0 ? released : small++), { concurrency: 2 });
  const publishLarge = () => producer.publish({ partition: 0, payload: new Uint8Array(900_000) });
  await publishLarge();
  await producer.publish({ partition: 1, payload: "" });
  await until(() => small === 1 && buffers.length > 1);
  expect(new Set(buffers)).toEqual(new Set([5000]));

  await Promise.all(range(20).map(publishLarge));
  await until(() => buffers.at(-1)! < 20);
  await Promise.all(range(50).map(() => producer.publish({ partition: 1, payload: "" })));
  await until(() => small === 51);
  release();
  await Promise.all([subscriber.close(), done]);
});

test("an ordered redelivery shares no batch with another partition", async () => {
  const { subscription, publish, drained } = await setUp({ partitions: 4, keys: 40 });
  await publish(40);
  const retries: Set<number>[] = [];
  let hasFailed = false;
  const subscriber = client.subscribe(subscription, { onError: () => {} });
  const running = subscriber.runBatch(
    (messages) => {
      const partitions = new Set(messages.map(({ partition }) => partition));
      if (messages.some(({ attempt }) => attempt > 1)) retries.push(partitions);
      if (hasFailed) return;
      hasFailed = true;
      throw new Error("poison");
    },
    // The wait lets the redeliveries of all partitions meet.
    { batchSize: 40, waitMs: 3000 },
  );
  await drained();
  await subscriber.close();
  await running;
  expect(retries.map(({ size }) => size)).toEqual([1, 1, 1, 1]);
});

test("concurrent batches reserve a part of the buffer for each partition", async () => {
  const { subscription } = await setUp({ partitions: 16 });
  let parts = 0;
  const observed = observe("Pull", (request) => (parts = (request as PullRequest).flowControl?.concurrency ?? 0));
  const subscriber = observed.subscribe(subscription);
  const running = subscriber.runBatch(() => {}, { batchSize: 10, concurrency: 2 });
  await until(() => parts === 16);
  await subscriber.close();
  await running;
});

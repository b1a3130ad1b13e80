// The values that programs really pass: an ordinary one works, and a mistaken one fails at the call.

import { setTimeout } from "node:timers/promises";
import { runInNewContext } from "node:vm";
import { expect, test } from "@playwright/test";
import { Cluster, range } from "../../testing/cluster.js";
import { KeyHash } from "../src/api.js";
import { Client, Code, partitionFor, type Delivery, type Message, type Producer } from "../src/index.js";

let cluster: Cluster;
let client: Client;
let topics = 0;

test.beforeAll(async () => {
  cluster = new Cluster();
  await cluster.start(1);
  client = new Client({ servers: cluster.urls });
});
test.afterAll(() => cluster.stop());

interface Fixture {
  topic: string;
  subscription: string;
  producer: Producer;
  stored(): Promise<Message[]>;
}

/** Creates a topic with the payloads 0 to count-1 in partition 0, and a subscription. */
async function setUp(count = 0, partitions = 1): Promise<Fixture> {
  const topic = `topic-${++topics}`;
  await client.admin.createTopic({ name: topic, partitions, replicas: 1 });
  await client.admin.createSubscription({ topic, name: "s" });
  const producer = await client.producer(topic);
  await Promise.all(range(count).map((i) => producer.publish({ key: `key-${i}`, json: i, partition: 0 })));
  const stored = async (): Promise<Message[]> => (await client.fetch(topic, { partition: 0, offset: 0n })).messages;
  return { topic, subscription: `${topic}/s`, producer, stored };
}

/** Passes a value that the types forbid, as JavaScript or an `any` can. */
const untyped = (value: unknown): never => value as never;

/** Has the effect of `worker.postMessage(bytes, [bytes.buffer])`. */
const transfer = (bytes: Uint8Array): Uint8Array => structuredClone(bytes, { transfer: [bytes.buffer as ArrayBuffer] });

async function expectRefusals(cases: [call: () => unknown, message: RegExp][]): Promise<void> {
  for (const [call, message] of cases) {
    const outcome = await Promise.try(call).catch((error: unknown) => error);
    const { code, message: text } = Object(outcome) as { code?: Code; message?: string };
    expect.soft({ code, text }, String(call)).toEqual({
      code: Code.InvalidArgument,
      text: expect.stringMatching(message),
    });
  }
}

/** Returns the first delivery of a new member. */
async function firstDelivery(subscription: string): Promise<Delivery> {
  for await (const message of client.subscribe(subscription)) return message;
  throw new Error("the subscriber has ended");
}

test("each message owns its bytes, so a handler can transfer them", async () => {
  const { topic, subscription, stored } = await setUp(32);
  const take = ({ key, payload }: Message): string => `${Buffer.from(transfer(key))}=${Buffer.from(transfer(payload))}`;
  const want = range(32).map((i) => `key-${i}=${i}`);

  const handled: string[] = [];
  const subscriber = client.subscribe(subscription, { onError: () => void subscriber.close() });
  await subscriber.run((message) => {
    if (handled.push(take(message)) === want.length) void subscriber.close();
  });
  expect(handled).toEqual(want);
  expect((await stored()).map(take)).toEqual(want);
  expect(await Array.fromAsync(await client.tail(topic, { from: "earliest", stopAtEnd: true }), take)).toEqual(want);
});

test("a received message is routed by its key, unless the program sets a partition", async () => {
  const source = await setUp(6);
  const { topic, producer } = await setUp(0, 4);
  const received = await source.stored();
  const byKey = received.map(({ key }) => partitionFor(key, 4, KeyHash.MURMUR2));
  const partitionsOf = (publish: (message: Message) => Promise<{ partition: number }>): Promise<number[]> =>
    Promise.all(received.map(async (message) => (await publish(message)).partition));
  expect(await partitionsOf((m) => producer.publish({ ...m, attributes: { hop: "1" } }))).toEqual(byKey);
  expect(await partitionsOf((m) => producer.publish(untyped(m)))).toEqual(byKey);
  expect(await partitionsOf((m) => producer.publish({ ...m, partition: m.partition }))).toEqual([0, 0, 0, 0, 0, 0]);

  const moved = received.find(({ key }) => partitionFor(key, 4, KeyHash.MURMUR2) !== 0)!;
  await client.schedule(topic, { ...moved, payload: "scheduled", delayMs: 0 });
  for await (const message of await client.tail(topic, { from: "earliest" })) {
    if (message.text() !== "scheduled") continue;
    expect(message.partition).toBe(partitionFor(moved.key, 4, KeyHash.MURMUR2));
    break;
  }
});

test("a message whose content would be lost is refused", async () => {
  const { topic, producer, stored } = await setUp();
  const publish = (message: unknown): Promise<unknown> => producer.publish(untyped(message));
  const promise = Promise.resolve({ payload: "x" });
  const detached = new Uint8Array(4);
  transfer(detached);
  const circular: Record<string, unknown> = {};
  circular.self = circular;
  class Order {
    get id(): number {
      return 1;
    }
  }
  await expectRefusals([
    [() => publish(promise), /^message must be .*, not a Promise$/],
    [() => publish(new Blob(["x"])), /^message must be .*, not a Blob$/],
    [() => publish(new ArrayBuffer(1)), /^message must be .*ArrayBuffer$/],
    [() => publish(new Map([["payload", "x"]])), /^message must be .*Map$/],
    [() => publish([]), /^message must be .*Array$/],
    [() => publish(null), /^message must be .*null$/],
    [() => publish(new Order()), /^payload is missing/],
    [() => publish({ json: undefined }), /^json is undefined/],
    [() => publish({ key: "k", payload: undefined }), /^payload is undefined/],
    [() => publish({ payload: null }), /^payload is null/],
    [() => publish({ payload: promise }), /^payload must be .*Promise$/],
    [() => publish({ payload: new Blob(["x"]) }), /^payload must be .*Blob$/],
    [() => publish({ payload: detached }), /^payload .*transferred/],
    [() => publish({ json: promise }), /^json .*Promise/],
    [() => publish({ json: { user: promise } }), /^json .*Promise.* "user"/],
    [() => publish({ json: { query: { then(): void {} } } }), /^json .*Promise.* "query"/],
    [() => publish({ json: { tags: new Set(["a"]) } }), /^json .*Set.* "tags"/],
    [() => publish({ json: [new Map([["a", 1]])] }), /^json .*Map/],
    [() => publish({ json: { price: NaN } }), /^json .*NaN.* "price"/],
    [() => publish({ json: { at: new Date("soon") } }), /^json .*NaN.* "at"/],
    [() => publish({ json: { offset: 1n } }), /^json .*BigInt.* "offset"/],
    [() => publish({ json: () => 1 }), /^json .*Function/],
    [() => publish({ json: circular }), /^json.*circular/],
    [() => publish({ key: 7, payload: "x" }), /^key must be .*, not 7$/],
    [() => publish({ payload: "x", attributes: promise }), /^attributes must be .*Promise$/],
    [() => publish({ payload: "x", attributes: "ab" }), /^attributes must be/],
    [() => publish({ payload: "x", attributes: { tries: 1 } }), /"tries" must be a string/],
    [() => publish({ payload: "x", eventTime: NaN }), /^eventTime must be a Date/],
    [() => publish({ payload: "x", partition: 0.5 }), /^partition must be .*, not 0.5$/],
    [() => publish({ key: "k", tombstone: "false" }), /^tombstone must be a boolean/],
    [() => client.schedule(topic, { json: promise, delayMs: 0 }), /^json .*Promise/],
    [() => client.schedule(topic, untyped(promise)), /^message must be .*Promise$/],
    [() => client.schedule(topic, { payload: "x", delayMs: NaN }), /^delayMs must be .*NaN$/],
    [() => client.pubsub.publish({ topic, messages: [untyped(promise)] }), /^messages must be .*Promise$/],
    [() => client.pubsub.publish({ topic, messages: [{ payload: untyped(new ArrayBuffer(4)) }] }), /^payload must/],
    [() => client.pubsub.publish({ topic, messages: [{ attributes: untyped(new Map()) }] }), /^attributes must/],
    [() => client.pubsub.publish({ topic, messages: [{ attributes: untyped({ a: {} }) }] }), /^attributes must/],
  ]);
  expect(await stored()).toEqual([]);
});

test("buffers, views, nulls and objects of another realm are stored", async () => {
  const { producer, stored } = await setUp();
  const { buffer } = Uint8Array.of(97, 98, 99);
  await Promise.all([
    producer.publish({ payload: buffer }),
    producer.publish({ payload: new DataView(buffer, 1, 1) }),
    producer.publish(untyped({ key: null, payload: "c", attributes: null, eventTime: null, partition: null })),
    producer.publish(runInNewContext(`({ json: { at: new Date(0), no: undefined }, eventTime: new Date(0) })`)),
    producer.publish({ json: null, payload: undefined }),
    producer.publish({ key: "k", payload: undefined, tombstone: true }),
    new Uint8Array(buffer).fill(0),
  ]);
  const want = ["abc", "b", "c", '{"at":"1970-01-01T00:00:00.000Z"}', "null", ""];
  expect((await stored()).map((message) => message.text())).toEqual(want);
});

test("a request or options object can be reused at once", async () => {
  const { topic, stored } = await setUp();
  const payload = new Uint8Array(1);
  const request = { topic, messages: [{ payload }] };
  await Promise.all(
    range(3).map((i) => {
      payload[0] = i;
      return client.pubsub.publish(request);
    }),
  );
  expect((await stored()).map(({ payload }) => payload[0]).sort()).toEqual([0, 1, 2]);

  const options = { name: "first" };
  const opening = client.producer(topic, options);
  options.name = "second";
  const first = await opening;
  await (await client.producer(topic, options)).publish({});
  await first.publish({}); // it would be fenced under the second name
});

test("computed numbers work", async () => {
  const { topic, subscription, stored } = await setUp(1);
  const computed = new Client({ servers: untyped(new URL(cluster.urls[0])), timeoutMs: 50_000 / 3 });
  const producer = await computed.producer(topic, { lingerMs: 0.5, maxBatchBytes: 1e6 / 3 });
  await producer.publish({ payload: "x", partition: untyped(0n) });
  await computed.schedule(topic, { payload: "overdue", delayMs: -1.5 });
  await computed.admin.updateTopic({ topic, retentionTime: { seconds: 3600n } }, { timeoutMs: Infinity });
  await computed.fetch(topic, { partition: 0, offset: untyped(2), waitMs: 10_000.5, maxMessages: untyped(1n) });
  expect(await stored()).toHaveLength(3);

  const errors: unknown[] = [];
  const subscriber = computed.subscribe(subscription, { onError: (error) => errors.push(error) });
  const handle = (message: Delivery): void => {
    if (message.attempt === 3) void subscriber.close({ timeoutMs: 10_000.5 });
    else message.nack({ delayMs: message.attempt === 1 ? 1.5 ** 3 : -20 });
  };
  await subscriber.run(handle, { concurrency: 3 / 2 });
  expect(errors).toEqual([]);
});

test("a mistaken option fails at the call, and moves no cursor", async () => {
  const { topic, subscription } = await setUp(2);
  const connect = (options: object): Client => new Client({ servers: cluster.urls, ...options });
  const seek = (target: unknown, options?: unknown): Promise<unknown> =>
    client.seek(subscription, untyped(target), untyped(options));
  await expectRefusals([
    [() => new Client(untyped(cluster.urls[0])), /^Client.* must be a plain object/],
    [() => connect({ token: Promise.resolve("secret") }), /^token must be a string or a function, not a Promise$/],
    [() => connect({ allowPlaintextToken: "false" }), /^allowPlaintextToken must be a boolean/],
    [() => connect({ timeoutMs: "5000" }), /^timeoutMs must be .*, not a String$/],
    [() => client.admin.listTopics({}, { timeoutMs: NaN }), /^timeoutMs must be .*NaN$/],
    [() => client.admin.getTopic(untyped(Promise.resolve({ topic }))), /^request must be .*Promise$/],
    [() => client.producer(topic, { signal: untyped(new AbortController()) }), /^signal must be .*AbortController$/],
    [
      () =>
        client.subscribe(
          subscription,
          untyped(() => {}),
        ),
      /^subscribe.* must be a plain object.*Function$/,
    ],
    [() => client.subscribe(subscription, { member: untyped(7) }), /^member must be a string/],
    [() => client.subscribe(subscription, { onError: untyped(console) }), /^onError must be a function/],
    [() => client.subscribe(subscription, { maxExtensionMs: 0.5 }), /^maxExtensionMs must be/],
    [() => seek("latest", { partitions: [] }), /^partitions must be/],
    [() => partitionFor("k", 4, untyped(undefined)), /^keyHash must be/],
    [() => seek("latest", { partitions: null }), /^partitions must be/],
    [() => seek("latest", [1]), /^seek.* must be a plain object.*Array$/],
    [() => seek(null), /^target must be/],
    [() => seek({ offsets: [{ partition: 0, offset: undefined }] }), /^offsets must be/],
    [() => seek({ offsets: [{ offset: 2n }] }), /^offsets must be/],
    [() => client.skip(subscription, untyped({ offset: 0n }), { discard: true }), /^message must be/],
    [() => client.skip(subscription, { partition: 0, offset: untyped("") }, { discard: true }), /^offset must be/],
    [() => client.skip(subscription, { partition: 0, offset: 0n }, untyped({ discard: "no" })), /^discard must be/],
    [() => client.pause(subscription, untyped(60_000)), /^pause.* must be a plain object.*60000$/],
    [() => client.redrive(topic, untyped("other")), /^redrive.* must be a plain object/],
    [() => client.redrive(topic, { onProgress: untyped(true) }), /^onProgress must be a function/],
    [() => client.dismissDeadLetters(topic, { message: untyped(null) }), /^message must be/],
    [() => client.fetch(topic, { partition: 0, offset: untyped(2 ** 53) }), /^offset must be/],
    [() => client.tail(topic, { from: { positions: [untyped({ partition: 0 })] } }), /^from must be/],
    [() => partitionFor("k", -4, KeyHash.MURMUR2), /^partitions must be/],
  ]);
  const { lag, pause } = await client.admin.getSubscription({ subscription });
  expect({ lag, pause }).toEqual({ lag: 2n, pause: undefined });
});

test("a mistaken handler fails at the call, and uses no attempt", async () => {
  const { subscription } = await setUp(1);
  const subscribe = (): ReturnType<Client["subscribe"]> =>
    client.subscribe(subscription, { signal: AbortSignal.timeout(1000), onError() {} });
  await expectRefusals([
    [() => subscribe().run(untyped(undefined)), /^handler must be a function.*undefined$/],
    [() => subscribe().run(untyped(Promise.resolve())), /^handler must be a function.*Promise$/],
    [() => subscribe().run(async function* () {}), /^handler must be a function.*AsyncGeneratorFunction$/],
    [() => subscribe().run(() => {}, untyped(8)), /^run.* must be a plain object.*8$/],
    [() => subscribe().runBatch(untyped({}), { batchSize: 1 }), /^handler must be a function/],
    [() => subscribe().runBatch(() => {}, untyped(undefined)), /^batchSize must be/],
  ]);
  expect((await client.admin.getSubscription({ subscription })).lag).toBe(1n);
  const message = await firstDelivery(subscription);
  expect(message.attempt).toBe(1);
  await expectRefusals([[() => message.nack(untyped(5000)), /^nack.* must be a plain object.*5000$/]]);
});

test("a subscriber is consumed once", async () => {
  const { subscription } = await setUp(2);
  const subscriber = client.subscribe(subscription);
  for await (const message of subscriber) {
    message.ack();
    break;
  }
  await expect(subscriber.run(() => {})).rejects.toMatchObject({ code: Code.FailedPrecondition });
});

test("a handler that returns an array of promises ends when all of them have", async () => {
  const { subscription } = await setUp(1);
  const events: string[] = [];
  const subscriber = client.subscribe(subscription, { signal: AbortSignal.timeout(5000), onError() {} });
  const work = async ({ attempt }: Delivery): Promise<void> => {
    events.push(`start ${attempt}`);
    await setTimeout(50);
    events.push(`end ${attempt}`);
    if (attempt === 2) void subscriber.close();
  };
  const failOnce = async ({ attempt }: Delivery): Promise<void> => {
    if (attempt === 1) throw new Error("no stock");
  };
  await subscriber.runBatch((messages) => [...messages.map(failOnce), ...messages.map(work)], { batchSize: 1 });
  expect(events).toEqual(["start 1", "end 1", "start 2", "end 2"]);
});

test("a handler that fails with the subscriber's signal uses no attempt", async () => {
  const { subscription } = await setUp(1);
  const stop = new AbortController();
  await client.subscribe(subscription, { signal: stop.signal }).run(() => {
    stop.abort();
    stop.signal.throwIfAborted();
  });
  expect((await firstDelivery(subscription)).attempt).toBe(1);
});

test("an ack after the loop is reported once", async () => {
  const { subscription } = await setUp(2);
  const errors: unknown[] = [];
  const kept: Delivery[] = [];
  for await (const message of client.subscribe(subscription, { onError: (error) => errors.push(error) })) {
    if (kept.push(message) === 2) break;
  }
  for (const message of kept) message.ack();
  await expect.poll(() => errors.map(String)).toEqual([expect.stringContaining("before you leave the loop")]);
});

test("publish refuses options and due times that it would ignore", async () => {
  const { producer } = await setUp();
  await expectRefusals([
    [() => producer.publish({ payload: "a" }, untyped({ key: "k" })), /in the message/],
    [() => producer.publish(untyped({ payload: "a", delayMs: 1000 })), /use schedule/],
    [() => producer.publish(untyped({ payload: "a", at: new Date() })), /use schedule/],
  ]);
});

test("a producer that is closed with an aborted signal still flushes", async () => {
  const { producer, stored } = await setUp();
  const published = producer.publish({ payload: "a" });
  await Promise.all([published, producer.close({ signal: AbortSignal.abort() })]);
  expect(await stored()).toHaveLength(1);
});

test("a delay or timeout beyond its maximum means the maximum", async () => {
  const { subscription } = await setUp(1);
  const errors: unknown[] = [];
  const subscriber = client.subscribe(subscription, { onError: (error) => errors.push(error) });
  let closed: Promise<void> | undefined;
  await subscriber.run((message) => {
    closed = subscriber.close({ timeoutMs: Infinity });
    message.nack({ delayMs: 7_200_000 });
  });
  await closed;
  expect(errors).toEqual([]);
});

test("a subscriber has left when its close times out", async () => {
  const { subscription } = await setUp(1);
  const subscriber = client.subscribe(subscription);
  const started = Promise.withResolvers<void>();
  const running = subscriber.run((message) => {
    started.resolve();
    return setTimeout(60_000, undefined, { signal: message.signal });
  });
  await started.promise;
  await expect(subscriber.close({ timeoutMs: 10 })).rejects.toThrow(/did not close/);
  const { members } = await client.admin.getSubscription({ subscription });
  expect(members).toEqual([]);
  await running;
});

test("a list of dead letters is not taken for all of them", async () => {
  await expectRefusals([[() => client.dismissDeadLetters("dead", untyped({ positions: [] })), /use message/]]);
});

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { create } from "@bufbuild/protobuf";
import { anyPack } from "@bufbuild/protobuf/wkt";
import { ConnectError, type Interceptor } from "@connectrpc/connect";
import { expect, test } from "@playwright/test";
import { build, type Rolldown } from "vite";
import { Cluster, range, root } from "../../testing/cluster.js";
import { AckResponseSchema, CleanupPolicy, KeyHash, Mode, type AckRequest } from "../src/api.js";
import type { OpenProducerRequest, OpenProducerResponse } from "../src/api.js";
import { Connection } from "../src/connection.js";
import { TapedeckError } from "../src/errors.js";
import { ErrorInfoSchema, RetryInfoSchema } from "../src/gen/google/rpc/error_details_pb.js";
import { Client, Code, partitionFor, type ClientOptions, type Delivery, type Producer } from "../src/index.js";

let cluster: Cluster;
let client: Client;
let topics = 0;

test.beforeAll(async () => {
  await (cluster = new Cluster()).start(3, (id) => [`--rack=rack-${id}`, "--allowed-origin=localhost"]);
  client = connect();
});
test.afterAll(() => cluster.stop());

const connect = (options: Partial<ClientOptions> = {}) => new Client({ servers: cluster.urls, ...options });
const intercept = (method: string, interceptor: Interceptor) =>
  connect({
    interceptors: [(next) => (request) => (request.method.name === method ? interceptor(next) : next)(request)],
  });
const lostResponse = () => new ConnectError("response lost", Code.Unavailable);

/** Creates a topic with the payloads 0 to count-1 under five keys, and a subscription. */
async function setUp(count = 0, settings = {}, partitions = 1) {
  const topic = `topic-${++topics}`;
  const subscription = `${topic}/s`;
  await client.admin.createTopic({ name: topic, partitions });
  await client.admin.createSubscription({ topic, name: "s", ...settings });
  const producer = await client.producer(topic);
  await Promise.all(range(count).map((i) => producer.publish({ key: `key-${i % 5}`, json: i })));
  const state = () => client.admin.getSubscription({ subscription });
  const stored = async () => (await client.fetch(topic, { partition: 0, offset: 0n })).messages;
  return { topic, subscription, producer, state, stored };
}

for (const [name, later, want] of [
  ["NO_LEADER", new TapedeckError(Code.Unavailable, "", { reason: "NO_LEADER" }), { reason: "DISK_FULL" }],
  ["a timeout", new TapedeckError(Code.DeadlineExceeded, ""), { reason: "DISK_FULL", outcomeUnknown: true }],
  ["a permanent error", new TapedeckError(Code.NotFound, ""), { code: Code.NotFound }],
] as const) {
  test(`reports the cause when retries near the deadline end in ${name}`, async () => {
    const errors = [new TapedeckError(Code.ResourceExhausted, "", { reason: "DISK_FULL" })];
    const call = new Connection({ servers: cluster.urls }).retry(() => Promise.reject(errors.pop() ?? later), {
      timeoutMs: 999,
    });
    await expect(call).rejects.toMatchObject(want);
  });
}

test("key hashes match the vectors shared with Go", () => {
  const vectors = JSON.parse(readFileSync(join(root, "core/batch/testdata/key_hashes.json"), "utf8"));
  expect(vectors.length).toBeGreaterThan(10);
  for (const { keyHex, partitions, partition, murmur2Partition } of vectors) {
    const key = Buffer.from(keyHex, "hex");
    expect(partitionFor(key, partitions, KeyHash.XXH64)).toBe(partition);
    expect(partitionFor(key, partitions, KeyHash.MURMUR2)).toBe(murmur2Partition);
  }
});

test("a new topic places keys as Java's client does, and does not grow over a backlog", async () => {
  const topic = "placed";
  await client.admin.createTopic({ name: topic, partitions: 8 });
  await client.admin.createSubscription({ topic, name: "s" });
  const producer = await client.producer(topic);
  for (const [key, partition] of Object.entries({ a: 4, bo: 4, ada: 5, lamp: 4, chair: 4, "customer-42": 1 }))
    expect(await producer.publish({ key, payload: "v" })).toMatchObject({ partition });
  await expect(client.admin.updateTopic({ topic, partitions: 9 })).rejects.toThrow(/backlog of 6/);
  await client.admin.updateTopic({ topic, partitions: 9, force: true });
});

test.describe("calls", () => {
  test("errors have codes, reasons and fields", async () => {
    const { topic } = await setUp(1);
    await expect(client.producer("missing")).rejects.toMatchObject({ code: Code.NotFound, outcomeUnknown: false });
    await expect(client.admin.createTopic({ name: "a b" })).rejects.toMatchObject({ field: "name" });
    await expect(client.admin.createTopic({ name: "a", partitions: -1 })).rejects.toMatchObject({
      code: Code.InvalidArgument,
    });
    await expect(client.fetch(topic, { partition: 0, offset: 2n ** 60n })).rejects.toMatchObject({
      reason: "OFFSET_TOO_NEW",
      metadata: { end: "1" },
    });
    await expect(
      client.fetch(topic, { partition: 0, offset: 1n, waitMs: 60_000, signal: AbortSignal.timeout(20) }),
    ).rejects.toMatchObject({ code: Code.Canceled });
    await expect(connect({ clusterId: "0123456789abcdef" }).admin.listTopics({})).rejects.toMatchObject({
      reason: "WRONG_CLUSTER",
    });
  });

  test("requests name the last recovery that a node has reported", async () => {
    const reported = ["7", "3", "x", ""];
    const sent: (string | null)[] = [];
    const recovered = connect({
      fetch: async (input, init) => {
        const headers = new Headers(init?.headers);
        sent.push(headers.get("Tapedeck-Recovery"));
        headers.delete("Tapedeck-Recovery");
        const response = await fetch(input, { ...init, headers });
        const changed = new Headers(response.headers);
        changed.set("Tapedeck-Recovery", reported[sent.length - 1]!);
        return new Response(await response.arrayBuffer(), { status: response.status, headers: changed });
      },
    });
    while (sent.length < reported.length) await recovered.admin.listTopics({});
    expect(sent).toEqual([null, "7", "7", "7"]);
  });

  test("tokens stay out of plaintext requests and errors", async () => {
    expect(() => new Client({ servers: "http://broker.invalid", token: "secret" })).toThrow(/does not use TLS/);
    await expect(connect({ token: async () => "sec\nret" }).admin.listTopics({})).rejects.toThrow(
      /^token must be printable ASCII without spaces$/,
    );
  });

  test("a seek with an unknown outcome is not repeated", async () => {
    let attempts = 0;
    const lossy = intercept("Seek", () => () => {
      attempts++;
      throw lostResponse();
    });
    await expect(lossy.seek("a/b", "earliest")).rejects.toMatchObject({ outcomeUnknown: true });
    expect(attempts).toBe(1);
  });
});

test("seeks to the first message with an event time, and previews that", async () => {
  await client.admin.createTopic({ name: "event-times", partitions: 1, replicas: 1 });
  await client.admin.createSubscription({ topic: "event-times", name: "s" });
  const producer = await client.producer("event-times");
  for (const ms of [1000, 3000, 2000]) await producer.publish({ payload: "x", eventTime: new Date(ms) });
  await producer.close();
  const eventTime = new Date(2000);
  expect(await client.offsetsAt("event-times", { eventTime })).toEqual([1n]);
  expect((await client.seek("event-times/s", { eventTime })).cursors).toMatchObject([{ cursor: 1n }]);
});

test.describe("producer", () => {
  test("publishes text, JSON and bytes, and rejects only the invalid message of a batch", async () => {
    const { producer, stored } = await setUp();
    const buffer = Buffer.from([0, 255]);
    const eventTime = new Date(1234567);
    const results = Promise.allSettled([
      producer.publish({ key: "ü", payload: "🎧", attributes: { a: "b" }, eventTime }),
      producer.publish({ payload: new Uint8Array(2 ** 20 + 1) }),
      producer.publish({ json: { list: [null] } }),
      producer.publish({ payload: buffer }),
      producer.publish({ payload: new Uint8Array(2 ** 20) }),
    ]);
    buffer.fill(7);
    await producer.close();
    const [text, json, bytes] = await stored();
    expect(await results).toMatchObject([
      { value: { offset: 0n } },
      { reason: { field: "message" } },
      {},
      {},
      { value: { offset: 3n } },
    ]);
    expect([text.keyText(), text.text(), text.attributes, text.eventTime]).toEqual(["ü", "🎧", { a: "b" }, eventTime]);
    expect([json.json(), [...bytes.payload]]).toEqual([{ list: [null] }, [0, 255]]);
    await expect(producer.publish({})).rejects.toThrow(/closed/);
  });

  test("batches, and stores each message once when responses are lost", async () => {
    const { topic, stored } = await setUp();
    let requests = 0;
    const producer = await intercept("Publish", (next) => async (request) => {
      const response = await next(request);
      if (++requests % 2) throw lostResponse();
      return response;
    }).producer(topic, { maxBatchMessages: 100 });
    const results = await Promise.all(range(300).map((json) => producer.publish({ json })));
    expect(results).toEqual(range(300).map((i) => ({ partition: 0, offset: BigInt(i), duplicate: true })));
    expect((await stored()).map((message) => message.json())).toEqual(range(300));
    expect(requests).toBe(6);
  });

  test("does not reuse the sequence of a batch that timed out", async () => {
    const { topic, stored } = await setUp(1);
    let lossy = true;
    const producer = await intercept("Publish", (next) => async (request) => {
      const response = await next(request);
      if (lossy) throw lostResponse();
      return response;
    }).producer(topic, { deliveryTimeoutMs: 2000 });
    await expect(producer.publish({ json: 1 })).rejects.toMatchObject({ outcomeUnknown: true });
    lossy = false;
    await producer.publish({ json: 2 });
    expect((await stored()).map((message) => message.json())).toEqual([0, 1, 2]);
  });

  test("continues when the partition has forgotten it, and stops when fenced", async () => {
    const { topic } = await setUp();
    const old = await client.producer(topic, { name: "billing" });
    await old.publish({});
    await client.admin.deleteTopic({ topic, force: true });
    await client.admin.createTopic({ name: topic });
    expect(await old.publish({})).toMatchObject({ offset: 0n });
    await (await client.producer(topic, { name: "billing" })).publish({});
    for (let i = 0; i < 2; i++) await expect(old.publish({})).rejects.toMatchObject({ reason: "FENCED" });
  });

  /**
   * Returns a client whose next publish after `outage` times out, although it is stored. With `olderNode`, nodes seem
   * to ignore `anonymous` and `reserveEpochs`. After `forget`, they seem to have forgotten every name.
   */
  function failingClient(olderNode: boolean) {
    const state = { losesResponses: false, suffix: "", opened: [] as OpenProducerResponse[] };
    const interceptor: Interceptor = (next) => async (request) => {
      const opens = request.method.name === "OpenProducer";
      if (opens) {
        const message = request.message as OpenProducerRequest;
        message.name += state.suffix;
        message.anonymous &&= !olderNode;
        message.reserveEpochs &&= !olderNode;
      }
      const response = await next(request);
      if (opens) state.opened.push(response.message as OpenProducerResponse);
      if (request.method.name === "Publish" && state.losesResponses) throw lostResponse();
      return response;
    };
    const outage = async (producer: Producer) => {
      state.losesResponses = true;
      await expect(producer.publish({})).rejects.toMatchObject({ outcomeUnknown: true });
      state.losesResponses = false;
    };
    const forget = () => (state.suffix += "-new");
    return { failing: connect({ interceptors: [interceptor] }), opened: state.opened, outage, forget };
  }

  test("takes no name by default, and raises its own epoch after a timeout", async () => {
    const { topic } = await setUp();
    const { failing, opened, outage } = failingClient(false);
    const producer = await failing.producer(topic, { deliveryTimeoutMs: 1500 });
    await outage(producer);
    expect(await producer.publish({})).toMatchObject({ offset: 1n, duplicate: false });
    expect(opened).toMatchObject([{ anonymous: true }]);
  });

  test("a timeout neither brings a replaced producer back nor stops its successor", async () => {
    const { topic } = await setUp();
    const { failing, outage } = failingClient(false);
    const options = { name: "leader", deliveryTimeoutMs: 1500 };
    const replaced = await failing.producer(topic, options);
    await outage(replaced);
    const successor = await failing.producer(topic, options);
    await outage(successor);
    await expect(replaced.publish({})).rejects.toMatchObject({ reason: "FENCED" });
    expect(await successor.publish({})).toMatchObject({ offset: 2n });
  });

  for (const name of [undefined, "forgotten"]) {
    test(`continues after a timeout when its ${name ? "chosen" : "random"} name is forgotten`, async () => {
      const { topic } = await setUp();
      const { failing, opened, outage, forget } = failingClient(true);
      const producer = await failing.producer(topic, { name, deliveryTimeoutMs: 1500 });
      forget();
      await outage(producer);
      expect(await producer.publish({})).toMatchObject({ offset: 1n, duplicate: false });
      expect(opened[1]!.id).not.toBe(opened[0]!.id);
    });
  }

  test("without reserved epochs, stops when another process has opened its forgotten name", async () => {
    const { topic } = await setUp();
    const { failing, outage, forget } = failingClient(true);
    const producer = await failing.producer(topic, { name: "replaced", deliveryTimeoutMs: 1500 });
    await client.producer(topic, { name: "replaced" + forget() });
    await outage(producer);
    await expect(producer.publish({})).rejects.toMatchObject({ reason: "FENCED" });
  });

  test("limits its queue, spreads keyless messages and aborts", async () => {
    const { topic } = await setUp(0, {}, 3);
    const controller = new AbortController();
    const producer = await client.producer(topic, { maxPendingMessages: 1, signal: controller.signal });
    const results = [];
    for (let i = 0; i < 3; i++) {
      results.push(producer.publish({}));
      await expect(producer.publish({})).rejects.toMatchObject({ reason: "THROTTLED" });
      await producer.ready();
    }
    expect((await Promise.all(results)).map(({ partition }) => partition).sort()).toEqual([0, 1, 2]);
    const unsent = producer.publish({});
    controller.abort();
    await expect(unsent).rejects.toMatchObject({ code: Code.Canceled, outcomeUnknown: false });
  });
});

const modes = { ordered: {}, shared: { mode: Mode.SHARED }, "key-ordered": { mode: Mode.SHARED, keyOrdered: true } };

for (const [name, mode] of Object.entries(modes)) {
  test.describe(`${name} subscriber`, () => {
    test("handles every message once, in order, despite nacks and lost responses", async () => {
      const { subscription, state } = await setUp(400, { ...mode, minBackoff: { nanos: 5e6 } }, 2);
      let requests = 0;
      const loseSome: Interceptor = (next) => async (request) => {
        const response = await next(request);
        if (++requests % 7 === 0) throw lostResponse();
        return response;
      };
      const subscriber = connect({ interceptors: [loseSome] }).subscribe(subscription, {
        maxMessages: 20,
        onError() {},
      });
      const handled: number[] = [];
      const retries: number[] = [];
      let [running, peak] = [0, 0];
      await subscriber.run(
        async (message) => {
          peak = Math.max(peak, ++running);
          await new Promise(setImmediate);
          running--;
          if (message.json<number>() % 23 === 0 && message.attempt === 1) throw new Error("try again");
          if (message.attempt > 1) retries.push(message.attempt);
          if (handled.push(message.json()) === 400) void subscriber.close();
        },
        { concurrency: 4 },
      );
      if (name === "shared") handled.sort((a, b) => a - b);
      for (const key of range(5))
        expect(handled.filter((i) => i % 5 === key)).toEqual(range(80).map((i) => i * 5 + key));
      expect(retries).toEqual(Array(18).fill(2));
      expect(name === "ordered" ? [1, 2] : [2, 3, 4]).toContain(peak);
      expect(await state()).toMatchObject({ lag: 0n, members: [] });
    });

    test("holds at most maxMessages and renews their leases", async () => {
      const { subscription, state } = await setUp(50, {
        ...mode,
        ackDeadline: { seconds: 2n },
        sessionTimeout: { seconds: 2n },
        stuckAfter: { seconds: 3n },
      });
      const held: Delivery[] = [];
      for await (const message of client.subscribe(subscription, { maxMessages: 10 })) {
        if (held.push(message) < 10) continue;
        await expect.poll(async () => (await state()).members[0]?.stalledFor).toBeDefined(); // past the ack deadline
        expect((await state()).diagnosis).toMatchObject({ offset: message.offset, messageIsCause: true });
        expect((await state()).partitions).toMatchObject([{ leased: 10n, redeliveries: 0n }]);
        for (const delivery of held) delivery.ack();
        break;
      }
      expect((await state()).partitions).toMatchObject([{ cursor: 10n, leased: 0n, redeliveries: 0n }]);
    });

    test("replays after a seek by itself or by another client", async () => {
      const { subscription, state } = await setUp(3, mode);
      const controller = new AbortController();
      const subscriber = client.subscribe(subscription, { signal: controller.signal });
      const seen: number[] = [];
      for await (const message of subscriber) {
        seen.push(message.json());
        if (seen.length === 2) await subscriber.seek(message.appendTime);
        if (seen.length === 5) await client.seek(subscription, { offsets: [{ partition: 0, offset: 1n }] });
        if (seen.length === 7) controller.abort();
        message.ack();
      }
      expect(seen).toEqual([0, 1, 0, 1, 2, 1, 2]);
      expect(await state()).toMatchObject({ lag: 0n, members: [] });
    });

    test("nacks a rejected message if there is no dead-letter topic", async () => {
      const { subscription } = await setUp(1, mode);
      const errors: unknown[] = [];
      for await (const message of client.subscribe(subscription, { onError: (error) => errors.push(error) })) {
        if (message.attempt === 2) break;
        message.reject("malformed");
      }
      expect(errors).toMatchObject([{ code: Code.FailedPrecondition }]);
    });

    test("reports a nack's delay, and fails when the subscription is deleted", async () => {
      const { subscription, state } = await setUp(1, mode);
      const running = client
        .subscribe(subscription)
        .run((message) => message.nack({ delayMs: 600_000 }))
        .catch((error) => error);
      await expect.poll(async () => (await state()).partitions[0].redeliveryIn?.seconds ?? 0).toBeGreaterThan(500);
      expect((await state()).partitions[0].error).toBeUndefined();
      await client.admin.deleteSubscription({ subscription });
      expect(await running).toMatchObject({ code: Code.NotFound });
    });
  });
}

test("a static member with a filter can collect messages before it acks them", async () => {
  const { subscription, producer, state } = await setUp(0, { filter: 'attributes.rest == "0"' });
  const publish = (ids: number[]) =>
    Promise.all(ids.map((json) => producer.publish({ json, attributes: { rest: `${json % 3}` } })));
  await publish(range(60));
  const held: Delivery[] = [];
  const seen: number[] = [];
  const options = { member: "worker", static: true, maxMessages: 30, signal: AbortSignal.timeout(20_000) };
  for await (const message of client.subscribe(subscription, options)) {
    if (held.push(message) === 30) for (const delivery of held.splice(0)) delivery.ack();
    if (seen.push(message.json()) === 90) break;
    if (seen.length === 20) await publish(range(270).slice(60));
  }
  expect(seen).toEqual(range(90).map((i) => i * 3));
  expect((await state()).members).toMatchObject([{ id: "worker", leased: 0n }]);
});

test("throttled acks delay neither another partition nor the ack that makes room", async () => {
  const { subscription, state } = await setUp(40, { mode: Mode.SHARED }, 2);
  const details = [
    anyPack(ErrorInfoSchema, create(ErrorInfoSchema, { reason: "THROTTLED" })),
    anyPack(RetryInfoSchema, create(RetryInfoSchema, { retryDelay: { seconds: 60n } })),
  ];
  // Partition 0 accepts no ack until it gets the one for offset 0 alone.
  let [full, throttles] = [true, 0];
  const throttle: Interceptor = (next) => async (request) => {
    const ack = request.message as AckRequest;
    const offsets = ack.offsets.find(({ partition }) => partition === 0)?.offsets;
    full &&= offsets?.join() !== "0";
    if (!full || !offsets) return next(request);
    ack.offsets = ack.offsets.filter(({ partition }) => partition !== 0);
    const results = [{ partition: 0, error: { code: Code.ResourceExhausted, details } }];
    const response = ack.offsets.length > 0 ? await next(request) : { header: new Headers(), trailer: new Headers() };
    throttles++;
    return { ...response, message: create(AckResponseSchema, { results }) };
  };
  const held: Delivery[] = [];
  for await (const message of intercept("Ack", throttle).subscribe(subscription, { onError() {} })) {
    if (held.push(message) < 40) continue;
    const [lowest, ...rest] = held.filter(({ partition }) => partition === 0);
    for (const delivery of rest) delivery.ack();
    await expect.poll(() => throttles).toBeGreaterThan(0);
    for (const delivery of held) if (delivery.partition === 1) delivery.ack();
    await expect.poll(async () => (await state()).lag).toBe(BigInt(rest.length + 1));
    lowest.ack();
    await expect.poll(async () => (await state()).lag).toBe(0n);
    break;
  }
  expect(throttles).toBeLessThan(45);
});

test("a subscriber moves to the server in its rack", async () => {
  const { subscription } = await setUp(1);
  await expect.poll(async () => (await client.admin.getCluster({})).nodes[2].rack).toBe("rack-n3");
  const remote = connect({ rack: "rack-n3" });
  const subscriber = remote.subscribe(subscription);
  await subscriber.run(() => void subscriber.close());
  expect((await remote.admin.getCluster({})).self).toBe("n3");
});

test("a call moves on from a node that does not respond", async () => {
  cluster.signal("n1", "SIGSTOP");
  const responds = () =>
    fetch(`${cluster.urls[0]}/healthz`, { signal: AbortSignal.timeout(300) }).then(Boolean, () => false);
  await expect.poll(responds).toBe(false); // the signal takes effect later
  const view = await connect({ attemptTimeoutMs: 500 }).admin.getCluster({ identityOnly: true });
  cluster.signal("n1", "SIGCONT");
  expect(view.self).not.toBe("n1");
});

test("a page on another origin publishes and consumes while its node is killed", async ({ page }) => {
  const { topic, subscription, state } = await setUp(0, {}, 3);
  const entry = join(root, "web/client/src/index.ts");
  const [bundle] = (await build({
    logLevel: "error",
    build: { write: false, lib: { entry, name: "tapedeck", formats: ["iife"] } },
  })) as Rolldown.RolldownOutput[];
  const site = createServer((_, response) => response.end("<!doctype html>")).listen(0, "127.0.0.1");
  await once(site, "listening");
  await page.goto(`http://127.0.0.1:${(site.address() as AddressInfo).port}`).finally(() => site.close());
  await page.addScriptTag({ content: bundle.output[0].code });
  await page.exposeFunction("killNode", () => cluster.kill("n1"));
  const seen = await page.evaluate(
    async ({ servers, topic, subscription }) => {
      const { tapedeck, killNode } = globalThis as unknown as {
        tapedeck: { Client: typeof Client };
        killNode(): Promise<void>;
      };
      const client = new tapedeck.Client({ servers });
      const producer = await client.producer(topic);
      const seen: number[] = [];
      await producer.publish({ json: 0 });
      for await (const message of client.subscribe(subscription)) {
        message.ack();
        if (seen.push(message.json()) === 10) break;
        if (seen.length === 5) await killNode();
        await producer.publish({ json: seen.length });
      }
      return seen;
    },
    { servers: cluster.urls, topic, subscription },
  );
  expect(seen).toEqual(range(10));
  expect((await state()).lag).toBe(0n);
});

test("values that JavaScript callers get wrong are named", async () => {
  const { topic } = await setUp();
  const producer = await client.producer(topic);
  for (const message of [{ value: "x" }, { key: "k", data: new Uint8Array(1) }])
    await expect(producer.publish(message as never)).rejects.toThrow(/payload is missing/);
  expect((await producer.publish({ key: "only a key" })).offset).toBe(0n);
  await expect(client.admin.createSubscription({ topic, name: "t", ackDeadline: 60000 as never })).rejects.toThrow(
    "ackDeadline must be a duration such as { seconds: 60n }",
  );
  await expect(client.admin.getTopic({ topic, time: new Date() as never })).rejects.toThrow(/time must be a timestamp/);
});

test("a near miss of a field fails a change, and other unknown fields get one warning", async () => {
  const { topic, subscription, producer, stored } = await setUp();
  const { admin } = client;
  const create = (fields: object) => admin.createSubscription({ topic, name: "typo", ...fields });
  const update = (fields: object) => admin.updateSubscription({ subscription, ...fields });
  const createTopic = (fields: object) => admin.createTopic({ name: "typo", ...fields });
  const seek = (options: object) => client.seek(subscription, "latest", options);
  const seekTo = (target: object) => client.seek(subscription, target as never);
  const publish = (fields: object) => producer.publish({ payload: "x", ...fields });
  const redrive = (options: object) => client.redrive(topic, options);
  const cases: [(fields: object) => Promise<unknown>, object, RegExp][] = [
    [create, { maxAttempts: 5 }, /^maxAttempts is not a field of CreateSubscriptionRequest; use maxDeliveryAttempts$/],
    [create, { dead_letter_topic: "dead" }, /use deadLetterTopic$/],
    [create, { ackDeadlineMs: 5000 }, /use ackDeadline$/],
    [create, { fitler: "false" }, /use filter$/],
    [create, { latest: {} }, /use start: \{ case: "latest", value \}$/],
    [create, { start: "latest" }, /^start must be \{ case, value \}/],
    [create, { stuckAfter: { minutes: 5 } }, /^stuckAfter must be a duration/],
    [create, { push: { url: `${cluster.urls[0]}/hook`, secret: "x" } }, /use signingSecret$/],
    [update, { breaker: true }, /use circuitBreaker$/],
    [createTopic, { replicationFactor: 1 }, /use replicas$/],
    [createTopic, { retentionMs: 1000 }, /use retentionTime$/],
    [(fields) => client.auth.createToken({ principal: "a", ...fields }), { expiresIn: 60 }, /use ttl$/],
    [seek, { partition: 0 }, /use partitions$/],
    [seek, { dryRun: true }, /always takes effect$/],
    [seekTo, { offsets: [{ partiton: 1, offset: 3n }] }, /use partition$/],
    [seekTo, { offsets: [{ partition: 0, offset: 0n }], dryRun: true }, /always takes effect$/],
    [seekTo, { eventTime: new Date(), partitions: [0] }, /as the next argument$/],
    [update, { circuitBreaker: "false" }, /must be a boolean, not a String$/],
    [create, { mode: "shared" }, /^mode must be a value of the enum/],
    [publish, { orderingKey: "ada" }, /use key$/],
    [publish, { headers: { id: "1" } }, /use attributes$/],
    [publish, { attributes: new Map([["id", "1"]]) }, /must be a plain object, not a Map$/],
    [(fields) => client.schedule(topic, { payload: "x", delayMs: 0, ...fields }), { Key: "ada" }, /use key$/],
    [redrive, { toTopic: "other" }, /use to$/],
    [redrive, { message: { partition: 0, ofset: 1n } }, /use offset$/],
    [redrive, { message: "0/1" }, /^message must be \{ partition, offset \}$/],
    [(message) => client.skip(subscription, message as never), { partition: 0 }, /^message must be/],
    [(options) => client.pause(subscription, options), { duration: 1000 }, /use durationMs$/],
  ];
  for (const [call, fields, message] of cases)
    await expect(call(fields)).rejects.toMatchObject({
      code: Code.InvalidArgument,
      message: expect.stringMatching(message),
    });
  expect((await admin.listSubscriptions({ topic })).subscriptions).toHaveLength(1);
  expect(await stored()).toEqual([]);

  const warnings: string[] = [];
  const { warn } = console;
  console.warn = (text: string) => warnings.push(text);
  try {
    for (let i = 0; i < 2; i++) await update({ team: "shop", maxInflight: 1, maxInFlight: 7, maxAttempts: undefined });
    // Programs copy a response into a request.
    await create({ ...(await admin.getSubscription({ subscription })), name: "copy" });
    await createTopic({ ...(await admin.getTopic({ topic })), name: `${topic}-copy`, partitions: 1 });

    connect({ tokn: "secret" } as never);
    await (await client.producer(topic, { linger: 5 } as never)).close();
    await client.tail(topic, { last: 2 } as never);
    for (let i = 0; i < 2; i++) await publish({ deliverAt: new Date() });
    const subscriber = client.subscribe(subscription, { maxExtension: 300 } as never);
    const handle = (message: Delivery) => {
      message.nack({ delay: 60_000 } as never);
      void subscriber.close("SIGINT" as never);
    };
    await subscriber.run(handle, { concurency: 2 } as never);
  } finally {
    console.warn = warn;
  }
  expect(warnings.slice(3).map((text) => text.replace(/^tapedeck: (.*) ignores unknown fields/, "$1"))).toEqual([
    "Client: tokn",
    "producer: linger (use lingerMs)",
    "tail: last (use from)",
    "a message: deliverAt",
    "subscribe: maxExtension (use maxExtensionMs)",
    "run: concurency (use concurrency)",
    "nack: delay (use delayMs)",
  ]);
  expect(warnings[0]).toBe("tapedeck: UpdateSubscriptionRequest ignores unknown fields: team, maxInflight");
});

test("a scheduled message is stored once although a response is lost", async () => {
  const { topic } = await setUp();
  let lost = false;
  const flaky = intercept("Schedule", (next) => async (request) => {
    const response = await next(request);
    if (lost) return response;
    lost = true;
    throw lostResponse();
  });
  const [later] = await flaky.schedule(topic, [
    { payload: "later", at: new Date(Date.now() + 3_600_000) },
    { payload: "soon", delayMs: 50 },
  ]);
  const { messages } = await client.fetch(topic, { partition: 0, offset: 0n, waitMs: 10_000 });
  expect(messages.map((message) => message.text())).toEqual(["soon"]);
  expect((await client.scheduled.listScheduled({ topic })).messages.map(({ id }) => id)).toEqual([later]);
  await expect(client.schedule(topic, { payload: "x" } as never)).rejects.toMatchObject({ field: "at" });
});

test("fetches and subscribers pass the gaps of a compacted topic", async () => {
  const { topic, producer, stored } = await setUp(100);
  await expect(async () => producer.publish({ key: "k", payload: "x", tombstone: true })).rejects.toThrow("tombstone");
  await producer.publish({ key: "key-1", tombstone: true });
  const cleanup = { policy: CleanupPolicy.COMPACT, maxCompactionLag: { seconds: 1n } };
  await client.admin.updateTopic({ topic, cleanup, force: true });
  const describe = (m: { offset: bigint; tombstone: boolean }) => `${m.offset}${m.tombstone ? " deleted" : ""}`;
  const want = ["95", "97", "98", "99", "100 deleted"];
  await expect.poll(async () => (await stored()).map(describe), { timeout: 30_000 }).toEqual(want);
  for (const mode of [Mode.ORDERED, Mode.SHARED]) {
    const subscription = `${topic}/mode-${mode}`;
    await client.admin.createSubscription({ topic, name: `mode-${mode}`, mode });
    const got: string[] = [];
    for await (const message of client.subscribe(subscription)) {
      message.ack();
      if (got.push(describe(message)) === want.length) break;
    }
    expect(got).toEqual(want);
    await expect.poll(async () => (await client.admin.getSubscription({ subscription })).partitions[0]?.lag).toBe(0n);
  }
});

test("a dry run changes nothing, and a dismissed letter is not redriven", async () => {
  const dead = `dead-${++topics}`;
  await client.admin.createTopic({ name: dead });
  const { topic, subscription } = await setUp(3, { maxDeliveryAttempts: 1, deadLetterTopic: dead });
  const waiting = async () => (await client.admin.getSubscription({ subscription })).deadLetterBacklog?.waiting;
  const failing = client.subscribe(subscription);
  void failing.run((message) => message.reject(new Error("no stock")));
  await expect.poll(waiting).toBe(3n);
  await failing.close();

  expect(await client.redrive(dead, { dryRun: true })).toEqual({ redriven: 3, skipped: 0 });
  expect(await client.dismissDeadLetters(dead, { message: { partition: 0, offset: 0n } })).toBe(1);
  await client.admin.createSubscription({ topic, name: "other", start: { case: "latest", value: {} } });
  await expect(client.dismissDeadLetters(dead, { message: undefined })).rejects.toThrow(/^message is undefined/);
  await expect(client.redrive(dead, { onlyFailed: false })).rejects.toThrow(/^onlyFailed cannot be false/);
  await client.redrive(dead, { message: { partition: 0, offset: 1n } });
  expect(await client.redrive(dead, { to: topic })).toEqual({ redriven: 1, skipped: 0 });
  expect(await client.dismissDeadLetters(dead)).toBe(0);
  for (const privateCopies of [false, true]) {
    const { messages } = await client.fetch(topic, { partition: 0, offset: 3n, privateCopies });
    expect(messages.map(({ offset }) => offset)).toEqual(privateCopies ? [3n, 4n] : [4n]);
  }
  for (const [name, first] of [
    [subscription, 3n],
    [`${topic}/other`, 4n],
  ] as const) {
    for await (const message of client.subscribe(name)) {
      expect(message.offset).toBe(first);
      break;
    }
  }
});

// What the application's handlers see, against real nodes.

import { getEventListeners } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { ConnectError, type Interceptor } from "@connectrpc/connect";
import { expect, test } from "@playwright/test";
import { Cluster, range, root } from "../../testing/cluster.js";
import { DiagnosisCause, Mode, type ExtendLeaseRequest } from "../src/api.js";
import { Client, Code, type Delivery } from "../src/index.js";

let cluster: Cluster;
let client: Client;
let topics = 0;

test.beforeAll(async () => {
  await (cluster = new Cluster()).start(3);
  client = new Client({ servers: cluster.urls });
});
test.afterAll(() => cluster.stop());

const keyOrdered = { mode: Mode.SHARED, keyOrdered: true };
const modes = { ordered: {}, "key-ordered": keyOrdered };
const shortSession = { ackDeadline: { seconds: 2n }, sessionTimeout: { seconds: 2n } };
const forever = new Promise<never>(() => {});
const aborted = (signal: AbortSignal) => new Promise((resolve) => signal.addEventListener("abort", resolve));
const until = (condition: () => unknown) =>
  expect.poll(async () => Boolean(await condition()), { intervals: [20] }).toBe(true);
const intercept = (interceptor: Interceptor) => new Client({ servers: cluster.urls, interceptors: [interceptor] });

/** Creates a topic with the payloads 0 to count-1, a subscription and a topic for dead letters. */
async function setUp({ count = 1, partitions = 1, keys = 1, attempts = 0 }, settings = {}) {
  const topic = `topic-${++topics}`;
  const subscription = `${topic}/s`;
  const deadLetterTopic = attempts > 0 ? `${topic}.dead` : "";
  await client.admin.createTopic({ name: topic, partitions });
  if (deadLetterTopic) await client.admin.createTopic({ name: deadLetterTopic, partitions: 1 });
  await client.admin.createSubscription({
    topic,
    name: "s",
    maxDeliveryAttempts: attempts,
    deadLetterTopic,
    ...settings,
  });
  const producer = await client.producer(topic);
  await Promise.all(range(count).map((json) => producer.publish({ key: `key-${json % keys}`, json })));
  const state = () => client.admin.getSubscription({ subscription });
  return {
    topic,
    subscription,
    producer,
    state,
    drained: () => until(async () => (await state()).lag === 0n),
    deadLetters: async () =>
      (await client.fetch(deadLetterTopic, { partition: 0, offset: 0n, waitMs: 10_000 })).messages,
  };
}

for (const [name, mode] of Object.entries(modes)) {
  test(`${name}: a join leaves each key with one handler at a time, and with its newest value`, async () => {
    const [count, keys] = [400, 40];
    const { subscription, drained } = await setUp({ count, keys, partitions: 4 }, { ...mode, ...shortSession });
    const running = new Set<string>();
    const overlaps: string[] = [];
    const writes = range(keys).map((): number[] => []);
    const handled = [0, 0];
    const work = (worker: number) => {
      const subscriber = client.subscribe(subscription, { maxMessages: name === "ordered" ? 1000 : 20 });
      const done = subscriber.run(async (message) => {
        const key = message.keyText();
        if (running.has(key)) overlaps.push(key);
        running.add(key);
        await delay(worker === 0 ? 25 : 2);
        writes[message.json<number>() % keys].push(message.json());
        handled[worker]++;
        running.delete(key);
      });
      return () => Promise.all([subscriber.close(), done]);
    };
    const stopFirst = work(0);
    await until(() => handled[0] > 2);
    const stopSecond = work(1);
    await until(() => handled[1] > 50);
    await stopFirst();
    await drained();
    await stopSecond();
    expect(overlaps).toEqual([]);
    expect(writes).toEqual(range(keys).map((key) => range(count / keys).map((i) => i * keys + key)));
  });

  test(`${name}: a message that crashes a for-await loop is a dead letter after three attempts`, async () => {
    const settings = { ...mode, minBackoff: { seconds: 60n }, maxBackoff: { seconds: 60n } };
    const { subscription, deadLetters } = await setUp({ count: 2, attempts: 3 }, settings);
    const seen: string[] = [];
    const crash = async () => {
      for await (const message of client.subscribe(subscription)) {
        seen.push(`${message.json()}/${message.attempt}`);
        throw new Error("crash");
      }
    };
    for (let i = 0; i < 4; i++) await expect(crash()).rejects.toThrow("crash");
    expect(seen).toEqual(["0/1", "0/2", "0/3", "1/1"]);
    expect((await deadLetters()).map((message) => message.json())).toEqual([0]);
  });

  test(`${name}: an unconfirmed session aborts the handler, which runs again without using an attempt`, async () => {
    const { subscription, drained } = await setUp({ count: 2 }, { ...mode, ...shortSession });
    let isCutOff = false;
    // The coordinator gets the heartbeats, so the session goes on.
    const lossy = intercept((next) => async (request) => {
      const response = await next(request);
      if (isCutOff && request.method.name === "ExtendLease") throw new ConnectError("lost", Code.Unavailable);
      return response;
    });
    const seen: string[] = [];
    const errors: unknown[] = [];
    const subscriber = lossy.subscribe(subscription, { onError: (error) => errors.push(error) });
    const done = subscriber.run(async ({ signal, offset, attempt }) => {
      if (seen.push(`${offset}/${attempt}${isCutOff ? " while cut off" : ""}`) > 1) return;
      isCutOff = true;
      await aborted(signal);
      setTimeout(() => (isCutOff = false), 100);
      signal.throwIfAborted();
    });
    await drained();
    await Promise.all([subscriber.close(), done]);
    expect(seen).toEqual(["0/1", "0/1", "1/1"]);
    expect(errors).toEqual([]);
  });
}

for (const [name, mode] of Object.entries({ ...modes, shared: { mode: Mode.SHARED } })) {
  const quickHeartbeats = { ...mode, ackDeadline: { seconds: 2n } };

  test(`${name}: a skip aborts the running handler, and the partition goes on`, async () => {
    const { subscription, drained, deadLetters } = await setUp({ count: 3, attempts: 5 }, quickHeartbeats);
    const seen: string[] = [];
    const errors: unknown[] = [];
    const subscriber = client.subscribe(subscription, { onError: (error) => errors.push(error) });
    const done = subscriber.run(async ({ offset, attempt, signal }) => {
      seen.push(`${offset}/${attempt}`);
      if (offset === 0n) await aborted(signal);
      signal.throwIfAborted();
    });
    await until(() => seen.length > 0);
    await client.skip(subscription, { partition: 0, offset: 0n });
    await drained();
    await Promise.all([subscriber.close(), done]);
    expect(seen).toEqual(["0/1", "1/1", "2/1"]);
    expect(errors).toEqual([]);
    expect(await deadLetters()).toMatchObject([{ attributes: { "tapedeck.dead-letter.cause": "skipped" } }]);
  });

  test(`${name}: a skip takes a range`, async () => {
    const { subscription, drained } = await setUp({ count: 3 }, quickHeartbeats);
    await client.skip(subscription, { partition: 0, offset: 1n }, { discard: true });
    const result = await client.skip(subscription, { partition: 0, offset: 0n }, { through: 2n, discard: true });
    expect(result.skippedCount).toBe(2n);
    await drained();
  });

  test(`${name}: a buffered message is not handled once a heartbeat has reported its skip`, async () => {
    const { subscription, drained, state } = await setUp({ count: 4 }, quickHeartbeats);
    let isSkipped = false;
    let isReported = false;
    const watching = intercept((next) => async (request) => {
      const reportsSkip = isSkipped && request.method.name === "ExtendLease";
      const response = await next(request);
      isReported ||= reportsSkip;
      return response;
    });
    const attempts: number[] = [];
    const handled: bigint[] = [];
    const subscriber = watching.subscribe(subscription);
    const done = subscriber.run(async ({ offset, attempt, signal }) => {
      // The first job is quick, so that the last two are prefetched during the second.
      if (attempts.push(attempt) === 2) await until(() => isReported);
      signal.throwIfAborted();
      handled.push(offset);
    });
    await expect
      .poll(async () => (await state()).partitions, { intervals: [20] })
      .toMatchObject([{ cursor: 1n, leased: 3n }]);
    await until(() => attempts.length > 1);
    await client.skip(subscription, { partition: 0, offset: 2n }, { discard: true });
    isSkipped = true;
    await drained();
    await Promise.all([subscriber.close(), done]);
    // In ordered mode, a skip has the partition's other unacknowledged messages delivered again.
    expect(handled).toEqual(name === "ordered" ? [0n, 1n, 1n, 3n] : [0n, 1n, 3n]);
    expect(new Set(attempts)).toEqual(new Set([1]));
  });

  test(`${name}: in a pause, a running handler finishes, and a failure uses no attempt`, async () => {
    const { subscription, producer, drained, state } = await setUp({ count: 2, attempts: 1 }, quickHeartbeats);
    const seen: string[] = [];
    const errors: unknown[] = [];
    const subscriber = client.subscribe(subscription, { onError: (error) => errors.push(error) });
    const done = subscriber.run(async ({ offset, attempt, signal }) => {
      if (seen.push(`${offset}/${attempt}`) > 1) return;
      await client.pause(subscription);
      await delay(800); // until a heartbeat has reported the pause
      signal.throwIfAborted();
      throw new Error("the database is down");
    });
    await expect.poll(() => errors.map(String)).toContain("Error: the database is down");
    await producer.publish({ key: "key-0", json: 2 });
    await delay(400); // longer than the backoff
    expect(seen).toEqual(["0/1"]);
    expect(await state()).toMatchObject({ lag: 3n, pause: {}, diagnosis: { cause: DiagnosisCause.PAUSED } });
    expect(await client.resume(subscription)).toMatchObject({ wasPaused: true });
    await drained();
    await Promise.all([subscriber.close(), done]);
    expect(seen.slice(1).sort()).toEqual(["0/1", "1/1", "2/1"]);
  });
}

test("twelve subscribers, producers, tails and calls share a signal without a warning", async () => {
  const { topic, subscription, state } = await setUp({}, { mode: Mode.SHARED });
  const stop = new AbortController();
  const { signal } = stop;
  const warnings: Error[] = [];
  const note = (warning: Error) => warnings.push(warning);
  process.on("warning", note);
  const running = range(12).flatMap(() => [
    client.subscribe(subscription, { signal }).run(() => {}),
    client.producer(topic, { signal }),
    client.tail(topic, { signal }).then((tail) => tail[Symbol.asyncIterator]().next()),
    client.fetch(topic, { partition: 0, offset: 1n, waitMs: 60_000, signal }).catch(() => {}),
  ]);
  await until(async () => (await state()).members.length === 12);
  expect(getEventListeners(signal, "abort")).toHaveLength(1);
  stop.abort();
  await Promise.all(running);
  process.off("warning", note);
  expect(warnings).toEqual([]);
});

test("a member shows the version of the package", async () => {
  const { subscription, state } = await setUp({});
  const { version } = JSON.parse(readFileSync(join(root, "web/client/package.json"), "utf8"));
  for await (const message of client.subscribe(subscription)) {
    expect((await state()).members).toMatchObject([{ clientVersion: `tapedeck-ts/${version}` }]);
    message.ack();
    break;
  }
});

test("leaving a loop after its signal has aborted uses no attempt", async () => {
  const { subscription } = await setUp({});
  for (let i = 0; i < 2; i++) {
    const stop = new AbortController();
    for await (const message of client.subscribe(subscription, { signal: stop.signal })) {
      expect(message.attempt).toBe(1);
      stop.abort();
      break;
    }
  }
});

test("8 backlogged partitions run 8 handlers, and a hung handler stops only its partition", async () => {
  const { subscription, state } = await setUp({ count: 4000, keys: 400, partitions: 8 });
  const subscriber = client.subscribe(subscription, { maxMessages: 200 });
  const started = new Set<number>();
  const allStarted = until(() => started.size === 8);
  let hung: Delivery | undefined;
  const done = subscriber.run(
    async (message) => {
      // The first partition has also taken the part of the buffer that is not reserved.
      hung ??= message;
      started.add(message.partition);
      await (message === hung ? forever : allStarted);
    },
    { concurrency: 8 },
  );
  await allStarted;
  const lagging = async () => (await state()).partitions.filter(({ lag }) => lag > 0n).map((p) => p.partition);
  await expect.poll(lagging).toEqual([hung!.partition]);

  await expect(subscriber.close({ timeoutMs: 50 })).rejects.toMatchObject({ code: Code.DeadlineExceeded });
  expect(hung!.signal.aborted).toBe(true);
  await done;
  expect((await state()).members).toEqual([]);
  expect((await state()).partitions[hung!.partition]).toMatchObject({ cursor: 0n, redeliveries: 0n });
});

test("a handler's signal aborts before its partition moves without a release", async () => {
  const { subscription, drained } = await setUp({ count: 20, keys: 20, partitions: 2 }, shortSession);
  const signals = new Map<number, AbortSignal>();
  const first = client.subscribe(subscription);
  const firstDone = first.run(({ partition, signal }) => (signals.set(partition, signal), forever), { concurrency: 2 });
  await until(() => signals.size === 2);
  const second = client.subscribe(subscription);
  let abortedAtStart: boolean[] | undefined;
  const secondDone = second.run(({ partition }) => {
    abortedAtStart ??= [signals.get(partition)!.aborted, signals.get(1 - partition)!.aborted];
  });
  await until(() => abortedAtStart);
  expect(abortedAtStart).toEqual([true, false]);
  await expect(first.close({ timeoutMs: 0 })).rejects.toThrow("did not close");
  await drained();
  await Promise.all([second.close(), firstDone, secondDone]);
});

test("maxExtensionMs makes a hung handler's message a dead letter, and run goes on", async () => {
  const { subscription, deadLetters, drained } = await setUp({ count: 2, attempts: 2 }, { minBackoff: { nanos: 5e6 } });
  const signals: AbortSignal[] = [];
  const subscriber = client.subscribe(subscription, { maxExtensionMs: 100, onError() {} });
  const done = subscriber.run(({ offset, signal }) => offset === 0n && (signals.push(signal), forever));
  const [letter] = await deadLetters();
  expect(Object.values(letter.attributes)).toContain("the handler has exceeded maxExtensionMs (100)");
  await drained();
  await Promise.all([subscriber.close(), done]);
  expect(signals.map(({ reason }) => reason.code)).toEqual([Code.DeadlineExceeded, Code.DeadlineExceeded]);
});

test("a for-await body that exceeds maxExtensionMs fails the subscriber", async () => {
  const { subscription, state } = await setUp({});
  const loop = async () => {
    for await (const message of client.subscribe(subscription, { maxExtensionMs: 50, onError() {} })) {
      await until(async () => (await state()).members.length === 0);
      await expect(message.ackAndWait()).rejects.toThrow("already nacked");
    }
  };
  await expect(loop()).rejects.toThrow("exceeded maxExtensionMs");
});

test("ackAndWait resolves when the ack is stored, and rejects after a seek", async () => {
  const { subscription, state } = await setUp({ count: 2 });
  for await (const message of client.subscribe(subscription)) {
    if (message.offset === 0n) {
      await message.ackAndWait();
      expect((await state()).partitions[0].cursor).toBe(1n);
      continue;
    }
    await client.seek(subscription, "earliest");
    await expect(message.ackAndWait()).rejects.toMatchObject({ reason: "FENCED" });
    break;
  }
  expect((await state()).partitions[0].cursor).toBe(0n);
});

test("close with a timeout waits for the ack of a for-await body", async () => {
  const { subscription, state } = await setUp({ count: 2 });
  const subscriber = client.subscribe(subscription);
  let closed: Promise<void> | undefined;
  for await (const message of subscriber) {
    closed = subscriber.close({ timeoutMs: 10_000 });
    await delay(400); // longer than a leave waits for its last pull
    message.ack();
  }
  await closed;
  expect(await state()).toMatchObject({ lag: 1n, members: [] });
});

test("partition callbacks surround the handlers, even if they fail", async () => {
  const { subscription, drained } = await setUp({ count: 20, keys: 20, partitions: 2 }, shortSession);
  const events: string[][] = [[], []];
  const errors: unknown[] = [];
  const note = (event: string) => (partition: number) => {
    if (events[partition].at(-1) !== event) events[partition].push(event);
  };
  const first = client.subscribe(subscription, {
    async onPartitionsGained(partitions) {
      await delay(100);
      partitions.forEach(note("gained"));
      throw new Error("gained failed");
    },
    onPartitionsLost(partitions) {
      partitions.forEach(note("lost"));
      throw new Error("lost failed");
    },
    onError: (error) => (errors.push(error), forever),
  });
  const firstDone = first.run(({ partition }) => note("handled")(partition));
  await drained();
  const gained: number[] = [];
  const second = client.subscribe(subscription, { onPartitionsGained: (partitions) => gained.push(...partitions) });
  const secondDone = second.run(() => {});
  await until(() => gained.length > 0 && events[gained[0]].includes("lost"));
  expect(events[1 - gained[0]]).toEqual(["gained", "handled"]);
  await Promise.all([first.close(), second.close(), firstDone, secondDone]);
  expect(events).toEqual(range(2).map(() => ["gained", "handled", "lost"]));
  expect(new Set(errors.map(String))).toEqual(new Set(["Error: gained failed", "Error: lost failed"]));
});

test("partition callbacks are refused in shared mode", async () => {
  const { subscription } = await setUp({}, { mode: Mode.SHARED });
  const subscriber = client.subscribe(subscription, { onPartitionsLost() {} });
  await expect(subscriber.run(() => {})).rejects.toMatchObject({ field: "onPartitionsLost" });
});

test("an onError that throws does not end the subscriber", async () => {
  const { subscription, drained } = await setUp({});
  let pulls = 0;
  const flaky = intercept((next) => (request) => {
    if (request.method.name === "Pull" && ++pulls === 1) throw new ConnectError("lost", Code.Unavailable);
    return next(request);
  });
  const subscriber = flaky.subscribe(subscription, {
    onError() {
      throw "this test expects an exception from onError";
    },
  });
  const done = subscriber.run(() => {});
  await drained();
  await Promise.all([subscriber.close(), done]);
});

test("a FENCED heartbeat response changes nothing after a newer pull response", async () => {
  const { subscription, producer, drained } = await setUp({ count: 1 }, { ...keyOrdered, ...shortSession });
  const seen: number[] = [];
  let phase: "first" | "held" | "answered" = "first";
  // The first heartbeat of the idle member is refused, but only when the next messages are in the buffer.
  const late = intercept((next) => async (request) => {
    const isIdle = request.method.name === "ExtendLease" && !(request.message as ExtendLeaseRequest).offsets.length;
    if (!isIdle || phase !== "first") return next(request);
    phase = "held";
    await Promise.all(range(29).map((i) => producer.publish({ key: "key-0", json: i + 1 })));
    await until(() => seen.length > 1);
    phase = "answered";
    // The broker's own refusal, for a member that has no session.
    return next({ ...request, message: { ...request.message, member: "unknown" } } as typeof request);
  });
  const subscriber = late.subscribe(subscription);
  const attempts = new Set<number>();
  const done = subscriber.run(async (message) => {
    seen.push(message.json());
    attempts.add(message.attempt);
    if (phase === "held") await until(() => phase === "answered").then(() => delay(20));
  });
  await until(() => seen.length >= 30);
  await drained();
  await Promise.all([subscriber.close(), done]);
  expect(seen).toEqual(range(30));
  expect([...attempts]).toEqual([1]);
});

test("a recreated subscription fails the subscriber before it delivers a message", async () => {
  const { topic, subscription } = await setUp({});
  const recreating = intercept((next) => async (request) => {
    if (request.method.name !== "Pull") return next(request);
    await client.admin.deleteSubscription({ subscription });
    await client.admin.createSubscription({ topic, name: "s", mode: Mode.SHARED });
    return next(request);
  });
  let handled = 0;
  await expect(recreating.subscribe(subscription).run(() => handled++)).rejects.toThrow("deleted and recreated");
  expect(handled).toBe(0);
});

test("a cluster of the last release is consumed in every mode", async () => {
  const released = new Cluster(join(root, "bin/tapedeck-v7"));
  try {
    await released.start(1);
    const old = new Client({ servers: released.urls });
    await old.admin.createTopic({ name: "t", partitions: 2, replicas: 1 });
    const producer = await old.producer("t");
    await Promise.all(range(20).map((json) => producer.publish({ key: `key-${json}`, json })));
    for (const [name, mode] of Object.entries({ ...modes, shared: { mode: Mode.SHARED } })) {
      await old.admin.createSubscription({ topic: "t", name, ...mode });
      const subscriber = old.subscribe(`t/${name}`);
      let handled = 0;
      await subscriber.run(() => ++handled === 20 && void subscriber.close(), { concurrency: 2 });
      expect((await old.admin.getSubscription({ subscription: `t/${name}` })).lag).toBe(0n);
    }
  } finally {
    await released.stop();
  }
});

test("the limits apply to a handler that has already acked", async () => {
  const { subscription } = await setUp({ count: 2 });
  const subscriber = client.subscribe(subscription, { maxExtensionMs: 1500, onError: () => {} });
  const reasons: unknown[] = [];
  let calls = 0;
  const running = subscriber.run(async (message) => {
    calls++;
    message.ack();
    await aborted(message.signal);
    reasons.push(message.signal.reason);
  });
  await until(() => calls === 2);
  await expect(subscriber.close({ timeoutMs: 0 })).rejects.toMatchObject({ code: Code.DeadlineExceeded });
  await running;
  expect(reasons).toMatchObject([{ code: Code.DeadlineExceeded }, { code: Code.Canceled }]);
});

test("run ends after the timeout of close, although its acks get no response", async () => {
  const { subscription } = await setUp({});
  const hanging = intercept((next) => (request) => (/Ack|Leave/.test(request.method.name) ? forever : next(request)));
  const subscriber = hanging.subscribe(subscription, { onError: () => {} });
  let isHandled = false;
  const running = subscriber.run(() => (isHandled = true));
  await until(() => isHandled);
  await expect(subscriber.close({ timeoutMs: 100 })).rejects.toMatchObject({ code: Code.DeadlineExceeded });
  await running; // without the limit, it rejects after 30 s
});

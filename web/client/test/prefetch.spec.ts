import { expect, test } from "@playwright/test";
import { FakeBroker } from "../../testing/fake-broker.js";
import { FakeTime } from "../../testing/fake-time.js";
import { sleep } from "../src/async.js";
import { BatchLimiter, type BatchLimit } from "../src/batch-limit.js";
import type { SubscriberOptions } from "../src/options.js";
import { Estimator } from "../src/prefetch.js";
import { Subscriber, type Delivery } from "../src/subscriber.js";

let time: FakeTime;
let stop: AbortController;
let running: Promise<void>;

/** Declares a test in fake time. It assigns its subscriber's loop to `running`. */
function testInFakeTime(title: string, body: () => Promise<void>): void {
  test(title, async () => {
    time = new FakeTime();
    stop = new AbortController();
    try {
      await body();
    } finally {
      stop.abort();
      await time.advance(1000);
      time.restore();
    }
    await running;
  });
}

function subscribe(broker: FakeBroker, options: SubscriberOptions = {}): Subscriber {
  return new Subscriber(broker.connection, "t/s", { signal: stop.signal, onError: () => {}, ...options });
}

const work = (ms: number): Promise<void> => sleep(ms, stop.signal);
const hourMs = 3_600_000;
/** With a smaller backlog, a pull is still open when messages are given back, and gets them once more. */
const moreThanABuffer = 10_000;

type Handler = (message: Delivery) => unknown;

/** The ways to consume one message at a time. */
const forms: Record<string, (subscriber: Subscriber, handle: Handler) => Promise<void>> = {
  run: (subscriber, handle) => subscriber.run(handle),
  runBatch: (subscriber, handle) => subscriber.runBatch(([message]) => handle(message), { batchSize: 1 }),
  "for await": async (subscriber, handle) => {
    for await (const message of subscriber) {
      await handle(message);
      message.ack();
    }
  },
};

/** Its first 20 jobs are quick, so that it prefetches many. */
function slowsDownTo(ms: number): Handler {
  return ({ offset }) => work(offset < 20n ? 1 : ms);
}

for (const [form, consume] of Object.entries(forms)) {
  testInFakeTime(`${form}: the prefetch starts small and grows to two seconds of work`, async () => {
    const broker = new FakeBroker();
    broker.publish(1000);
    running = consume(subscribe(broker), () => work(100));
    await time.advance(90);
    expect(broker.pullSizes).toEqual([1]);
    await time.advance(1000);
    for (let i = 0; i < 30; i++) {
      await time.advance(170);
      expect(broker.count("leased")).toBeGreaterThanOrEqual(10);
      expect(broker.count("leased")).toBeLessThanOrEqual(22);
    }
    expect(broker.count("acked")).toBe(61);
    expect(broker.givenBack).toEqual([]);
  });

  testInFakeTime(`${form}: nothing waits behind a long job`, async () => {
    const broker = new FakeBroker();
    broker.publish(10);
    running = consume(subscribe(broker), () => work(45_000));
    await time.advance(140_000);
    expect(broker.pullSizes).toEqual([1, 1, 1, 1]);
    expect(broker.count("acked")).toBe(3);
  });

  testInFakeTime(`${form}: a hung handler's waiting messages are given back without an attempt`, async () => {
    const broker = new FakeBroker();
    broker.publish(moreThanABuffer);
    running = consume(subscribe(broker), slowsDownTo(hourMs));
    await time.advance(1900);
    expect(broker.count("leased")).toBeGreaterThan(100);
    await time.advance(800);
    expect(broker.count("leased")).toBe(1);
    expect(broker.messages.filter(({ attempt }) => attempt > 1)).toEqual([]);
  });

  testInFakeTime(`${form}: no handler starts during a pause, and the next soon after it`, async () => {
    const broker = new FakeBroker();
    broker.publish(1000, () => "one key");
    let starts = 0;
    const handle = slowsDownTo(200);
    running = consume(subscribe(broker), (message) => {
      starts++;
      return handle(message);
    });
    await time.advance(100);
    broker.setPaused(true);
    await time.advance(3400);
    const before = starts;
    await time.advance(60_000);
    expect(starts).toBe(before);
    expect(broker.count("leased")).toBeGreaterThan(10);
    broker.setPaused(false);
    await time.advance(1100);
    expect(starts).toBeGreaterThan(before);
  });
}

testInFakeTime("instant failures need few pulls, and none takes the whole backlog", async () => {
  const broker = new FakeBroker({ maxAttempts: 1 });
  broker.publish(1000);
  running = subscribe(broker).run(() => {
    throw new Error("the database is down");
  });
  await time.advance(5000);
  expect(broker.count("dead")).toBe(1000);
  expect(broker.pullSizes.length).toBeLessThan(100);
  expect(Math.max(...broker.pullSizes)).toBeLessThanOrEqual(65);
});

test("a failure adds capacity for a second", () => {
  const speed = new Estimator(1, 1);
  for (let beganAt = 0; beganAt < 10; beganAt++) {
    const call = { beganAt, messages: 1 };
    speed.begin(call);
    speed.end(call, beganAt + 1);
    speed.fail(beganAt + 1);
  }
  expect(speed.estimate(10).capacity).toBe(11);
  expect(speed.estimate(1010).capacity).toBe(1);
});

testInFakeTime("a handler that has slowed down keeps no message waiting for long", async () => {
  const broker = new FakeBroker();
  broker.publish(moreThanABuffer);
  running = subscribe(broker).run(slowsDownTo(1000));
  await time.advance(5000);
  expect(broker.givenBack.length).toBeGreaterThan(100);
  expect(broker.count("leased")).toBeLessThanOrEqual(4);
});

testInFakeTime("a synchronous handler that has slowed down gives messages back too", async () => {
  const broker = new FakeBroker();
  broker.publish(moreThanABuffer);
  let leasedAtLastCall = 0;
  running = subscribe(broker).run(({ offset }) => {
    if (offset < 20n) return work(1);
    time.block(1000);
    leasedAtLastCall = broker.count("leased");
    if (offset >= 27n) stop.abort();
  });
  await time.advance(30_000);
  expect(broker.givenBack.length).toBeGreaterThan(100);
  expect(leasedAtLastCall).toBeLessThanOrEqual(4);
});

testInFakeTime("nothing is given back to a broker that would count an attempt", async () => {
  const broker = new FakeBroker({ omitsFlags: true });
  broker.publish(1000);
  running = subscribe(broker).run(slowsDownTo(hourMs));
  await time.advance(10_000);
  expect(broker.count("leased")).toBeGreaterThan(100);
  expect(broker.givenBack).toEqual([]);
});

testInFakeTime("the waiting messages of a running key are given back too", async () => {
  const broker = new FakeBroker({ keyOrdered: true });
  broker.publish(20, () => "quick");
  running = subscribe(broker).run(slowsDownTo(hourMs));
  await time.advance(100);
  broker.publish(6, (i) => (i % 2 === 0 ? "running" : "waiting"));
  await time.advance(3000);
  expect(new Set(broker.givenBack)).toEqual(new Set([21, 22, 23, 24, 25]));
});

testInFakeTime("keys that wait for their partition's batch are given back although a handler is idle", async () => {
  const broker = new FakeBroker({ keyOrdered: true });
  broker.publish(20);
  running = subscribe(broker).runBatch(() => work(hourMs), { batchSize: 10, concurrency: 2 });
  await time.advance(2600);
  expect(broker.givenBack.slice(0, 10)).toEqual([10, 11, 12, 13, 14, 15, 16, 17, 18, 19]);
  // The idle handler leaves them to other members for most of the time.
  let freeMs = 0;
  for (let i = 0; i < 100; i++) {
    await time.advance(100);
    if (broker.count("ready") === 10) freeMs += 100;
  }
  expect(freeMs).toBeGreaterThan(7000);
});

testInFakeTime("a busy subscriber gathers its acks, unless the application waits for them", async () => {
  const broker = new FakeBroker();
  broker.publish(1000);
  const subscriber = subscribe(broker);
  running = subscriber.run(() => work(10));
  await time.advance(2050);
  expect(broker.count("acked")).toBeGreaterThan(190);
  expect(broker.ackRequests).toBeLessThanOrEqual(25);
  const before = broker.count("acked");
  await subscriber.flush();
  expect(broker.count("acked")).toBeGreaterThan(before);
});

testInFakeTime("a blocked key starves no other", async () => {
  const broker = new FakeBroker({ keyOrdered: true });
  broker.publish(50, () => "blocked");
  broker.publish(50);
  const handle: Handler = (message) => work(message.keyText() === "blocked" ? hourMs : 10);
  running = subscribe(broker).run(handle, { concurrency: 2 });
  await time.advance(1000);
  expect(broker.count("acked")).toBe(50);
});

testInFakeTime("a few long keys leave no handler idle", async () => {
  const broker = new FakeBroker({ keyOrdered: true });
  broker.publish(900, (i) => `long ${i % 3}`);
  const keys = new Set<string>();
  const handle: Handler = (message) => {
    keys.add(message.keyText());
    return work(100);
  };
  running = subscribe(broker, { maxMessages: 5000 }).run(handle, { concurrency: 4 });
  await time.advance(1000);
  broker.publish(1, () => "new");
  await time.advance(200);
  expect(keys.has("new")).toBe(true);
});

testInFakeTime("several handlers ask the broker to limit each key to twice a handler's share", async () => {
  const broker = new FakeBroker({ keyOrdered: true });
  let jobMs = 1000;
  running = subscribe(broker).run(() => work(jobMs), { concurrency: 2 });
  await time.advance(10);
  expect(broker.keyLimit).toBe(2);
  broker.publish(20);
  await time.advance(5000);
  expect(broker.keyLimit).toBe(6);
  jobMs = 1;
  broker.publish(5000);
  await time.advance(3000);
  expect(broker.keyLimit).toBe(1250);
});

testInFakeTime("after an outage, each success doubles the batches", async () => {
  const broker = new FakeBroker();
  broker.publish(400);
  for (const message of broker.messages) message.attempt = 9;
  const sizes: number[] = [];
  running = subscribe(broker).runBatch(({ length }) => sizes.push(length), { batchSize: 100 });
  await time.advance(5000);
  expect(broker.count("acked")).toBe(400);
  expect(sizes.slice(0, 8)).toEqual([1, 2, 4, 8, 16, 32, 64, 100]);
});

testInFakeTime("a loop can collect many messages before it acks, up to maxMessages", async () => {
  const broker = new FakeBroker();
  broker.publish(1000);
  const collected: Delivery[] = [];
  const collect = async (): Promise<void> => {
    for await (const message of subscribe(broker, { maxMessages: 300 })) collected.push(message);
  };
  running = collect();
  await time.advance(10_000);
  expect([collected.length, broker.count("leased")]).toEqual([300, 300]);
  for (const message of collected) message.ack();
  await time.advance(100);
  expect([collected.length, broker.givenBack.length]).toEqual([600, 0]);
});

testInFakeTime("slow batches are full, and the next is pulled shortly before it is needed", async () => {
  const broker = new FakeBroker();
  broker.publish(1000);
  const sizes: number[] = [];
  const handle = ({ length }: Delivery[]): Promise<void> => {
    sizes.push(length);
    return work(10_000);
  };
  running = subscribe(broker).runBatch(handle, { batchSize: 100 });
  await time.advance(15_000);
  expect(broker.count("leased")).toBe(100);
  await time.advance(4000);
  expect(broker.count("leased")).toBe(200);
  await time.advance(12_000);
  expect(sizes).toEqual([100, 100, 100, 100]);
});

testInFakeTime("a batch consumer keeps only the retries that it will soon start", async () => {
  const broker = new FakeBroker({ maxAttempts: 2 });
  broker.publish(400);
  const handle = async ({ length }: Delivery[]): Promise<void> => {
    await work(1000);
    if (length > 1) throw new Error("bad");
  };
  running = subscribe(broker).runBatch(handle, { batchSize: 500 });
  await time.advance(1100);
  for (let i = 0; i < 10; i++) {
    expect(broker.count("leased")).toBeLessThanOrEqual(5);
    await time.advance(1000);
  }
  expect([broker.count("acked"), broker.count("dead")]).toEqual([10, 0]);
});

for (const maxAttempts of [2, 3, 5, 10]) {
  testInFakeTime(`with ${maxAttempts} attempts, a bad message takes no other of its batch along`, async () => {
    const broker = new FakeBroker({ maxAttempts });
    broker.publish(400);
    const failedSizes: number[] = [];
    const handle = (messages: Delivery[]): void => {
      if (!messages.some(({ offset }) => offset === 133n)) return;
      failedSizes.push(messages.length);
      throw new Error("bad");
    };
    running = subscribe(broker).runBatch(handle, { batchSize: 500 });
    await time.advance(5000);
    expect([broker.count("acked"), broker.count("dead")]).toEqual([399, 1]);
    expect([failedSizes.length, failedSizes[0], failedSizes.at(-1)]).toEqual([maxAttempts, 400, 1]);
  });
}

test("the limit of a batch falls with each attempt", () => {
  const limiter = new BatchLimiter(500);
  const limits = (maxAttempts: number): number[] =>
    [1, 2, 3, 4, 5, 6].map((attempt) =>
      limiter.size(limiter.limit({ partition: 0, offset: 0n, attempt }, maxAttempts)),
    );
  expect(limits(0)).toEqual([Infinity, 105, 22, 4, 1, 1]);
  expect(limits(3)).toEqual([Infinity, 22, 1, 1, 1, 1]);
  expect(limits(1)).toEqual([Infinity, 1, 1, 1, 1, 1]);
  limiter.noteSuccess(25);
  expect(limits(5)).toEqual([Infinity, 105, 50, 50, 1, 1]);
  limiter.noteFailure([]);
  expect(limits(5)).toEqual([Infinity, 105, 22, 4, 1, 1]);
});

test("the range of a failed batch comes again in quarters, also without a new attempt", () => {
  const limiter = new BatchLimiter(500);
  limiter.noteFailure(Array.from({ length: 40 }, (_, i) => ({ partition: 1, offset: BigInt(10 + i) })));
  const limit = (partition: number, offset: bigint): BatchLimit => limiter.limit({ partition, offset, attempt: 1 }, 5);
  expect([limit(1, 9n), limit(1, 10n), limit(1, 49n), limit(1, 50n), limit(0, 10n)]).toEqual([
    "none",
    10,
    10,
    "none",
    "none",
  ]);
});

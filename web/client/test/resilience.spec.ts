import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Code, ConnectError, type Interceptor } from "@connectrpc/connect";
import { expect, test } from "@playwright/test";
import { Cluster, range } from "../../testing/cluster.js";
import { KeyHash, Mode, Permission } from "../src/api.js";
import { Client, partitionFor, type ClientOptions } from "../src/index.js";

const adminToken = "a".repeat(32);
const hang = () => new Promise<never>(() => {});

let cluster: Cluster;
let client: Client;
let topics = 0;

test.beforeAll(async () => {
  cluster = new Cluster();
  const tokenFile = join(cluster.directory, "token");
  writeFileSync(tokenFile, adminToken, { mode: 0o600 });
  await cluster.start(1, () => [`--admin-token-file=${tokenFile}`]);
  client = connect();
});
test.afterAll(() => cluster.stop());

const connect = (options: Partial<ClientOptions> = {}) =>
  new Client({ servers: cluster.urls, token: adminToken, ...options });

async function createTopic(): Promise<string> {
  const name = `topic-${++topics}`;
  await client.admin.createTopic({ name, partitions: 1, replicas: 1 });
  return name;
}

/** Recreates a topic under a producer. With `warm`, the producer has written to every partition before. */
async function followRecreation(client: Client, warm: boolean): Promise<void> {
  const topic = `recreated-${warm}`;
  await client.admin.createTopic({ name: topic, partitions: 2, replicas: 1 });
  const producer = await client.producer(topic, { maxBatchMessages: 7 });
  const keys = range(100).map((i) => new TextEncoder().encode(`key-${i % 20}`));
  const publish = () => Promise.all(keys.map((key) => producer.publish({ key })));
  if (warm) await publish();
  for (const partitions of [4, 2]) {
    await client.admin.deleteTopic({ topic, force: true });
    await client.admin.createTopic({ name: topic, partitions, replicas: 1 });
    const results = await publish();
    expect(results.map(({ partition }) => partition)).toEqual(
      keys.map((key) => partitionFor(key, partitions, KeyHash.MURMUR2)),
    );
    for (const number of range(partitions)) {
      const offsets = results.filter(({ partition }) => partition === number).map(({ offset }) => Number(offset));
      expect(offsets).toEqual(range(offsets.length));
    }
  }
  await client.admin.deleteTopic({ topic, force: true });
  await expect(producer.publish({})).rejects.toMatchObject({ code: Code.NotFound, outcomeUnknown: false });
}

test("a producer follows a recreated topic", () => followRecreation(client, true));

test("a producer that has not published yet follows a recreated topic", () => followRecreation(client, false));

test("a subscriber goes on when its replaced token is revoked", async () => {
  const topic = await createTopic();
  await client.admin.createSubscription({ topic, name: "s" });
  await client.auth.grantPermission({
    rule: { principal: "worker", permission: Permission.CONSUME, resource: `${topic}/s` },
  });
  const [old, renewed] = await Promise.all(range(2).map(() => client.auth.createToken({ principal: "worker" })));
  let token = old.secret;
  const worker = connect({ token: () => token });
  const subscriber = worker.subscribe(`${topic}/s`);
  const running = subscriber.run(() => void subscriber.close());
  await expect
    .poll(async () => (await client.admin.getSubscription({ subscription: `${topic}/s` })).members)
    .toHaveLength(1);
  token = renewed.secret;
  await client.auth.revokeToken({ id: old.token?.id });
  await Promise.all([running, (await client.producer(topic)).publish({})]);
  expect((await client.admin.getSubscription({ subscription: `${topic}/s` })).lag).toBe(0n);

  await client.auth.revokeToken({ id: renewed.token?.id });
  await expect(worker.auth.whoAmI({})).rejects.toMatchObject({ code: Code.Unauthenticated });
  let calls = 0;
  const neverValid = connect({ token: () => `invalid-${++calls}` });
  await expect(neverValid.auth.whoAmI({})).rejects.toMatchObject({ code: Code.Unauthenticated });
  expect(calls).toBe(2);
});

const hungOptions: Record<string, Partial<ClientOptions>> = {
  "token function": { token: hang },
  fetch: { fetch: hang },
  interceptor: { interceptors: [() => hang] },
};

for (const [name, options] of Object.entries(hungOptions)) {
  test(`a hung ${name} defeats neither a timeout nor a cancellation`, async () => {
    const { admin, pubsub } = connect(options);
    await expect(admin.listTopics({}, { timeoutMs: 50 })).rejects.toMatchObject({ code: Code.DeadlineExceeded });
    await expect(admin.listTopics({}, { signal: AbortSignal.timeout(50) })).rejects.toMatchObject({
      code: Code.Canceled,
    });
    const stream = pubsub.streamPull({}, { timeoutMs: 50 })[Symbol.asyncIterator]();
    await expect(stream.next()).rejects.toMatchObject({ code: Code.DeadlineExceeded });
  });
}

test("flush and close send lingering messages", async () => {
  const producer = await client.producer(await createTopic(), { lingerMs: 3_600_000 });
  const offsets: bigint[] = [];
  for (const end of ["flush", "close"] as const) {
    void producer.publish({}).then(({ offset }) => offsets.push(offset));
    await producer[end]();
  }
  expect(offsets).toEqual([0n, 1n]);
});

test("flush and close end with their signal", async () => {
  const stuck: Interceptor = (next) => (request) => (request.method.name === "Publish" ? hang() : next(request));
  const producer = await connect({ interceptors: [stuck] }).producer(await createTopic());
  const result = producer.publish({}).catch((error: unknown) => error);
  for (const end of ["flush", "close"] as const)
    await expect(producer[end]({ signal: AbortSignal.timeout(50) })).rejects.toMatchObject({ code: Code.Canceled });
  expect(await result).toMatchObject({ code: Code.Canceled, outcomeUnknown: true });
});

test("with waitForReady, a producer starts after an outage that outlasts timeoutMs", async () => {
  const topic = await createTopic();
  let isDown = true;
  const outage: Interceptor = (next) => (request) => {
    if (isDown) throw new ConnectError("down", Code.Unavailable);
    return next(request);
  };
  const options = { interceptors: [outage], timeoutMs: 100 };
  const patient = connect({ ...options, waitForReady: true });
  const opening = patient.producer(topic);
  await expect(connect(options).producer(topic)).rejects.toMatchObject({ code: Code.Unavailable });
  await expect(patient.producer(topic, { signal: AbortSignal.timeout(300) })).rejects.toMatchObject({
    code: Code.Canceled,
  });
  isDown = false;
  expect(await (await opening).publish({})).toMatchObject({ offset: 0n });
  await expect(patient.producer("missing")).rejects.toMatchObject({ code: Code.NotFound });
});

test("in shared mode, a nack outlasts an outage", async () => {
  const topic = await createTopic();
  await client.admin.createSubscription({ topic, name: "s", mode: Mode.SHARED, ackDeadline: { seconds: 600n } });
  await (await client.producer(topic)).publish({ payload: "job" });
  const timeoutMs = 1000;
  let outageEnd: number | undefined;
  const refuseNacks: Interceptor = (next) => (request) => {
    if (request.method.name !== "Nack") return next(request);
    outageEnd ??= performance.now() + 2 * timeoutMs;
    if (performance.now() < outageEnd) throw new ConnectError("the cluster is down", Code.Unavailable);
    return next(request);
  };
  const worker = connect({ timeoutMs, interceptors: [refuseNacks] });
  const attempts: number[] = [];
  for await (const message of worker.subscribe(`${topic}/s`, { signal: AbortSignal.timeout(20_000), onError() {} })) {
    attempts.push(message.attempt);
    if (message.attempt === 2) break;
    message.nack();
  }
  expect(attempts).toEqual([1, 2]);
});

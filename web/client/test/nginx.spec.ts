import { expect, test } from "@playwright/test";
import { bundleClient } from "../../testing/bundle.js";
import { Cluster } from "../../testing/cluster.js";
import { Nginx } from "../../testing/nginx.js";
import { Client, Code, type TapedeckError } from "../src/index.js";

// These exist in the page.
declare const tapedeck: { Client: typeof Client };
declare function setOutage(on: boolean): Promise<void>;

let cluster: Cluster;
let nginx: Nginx;
let script: string;
let topic: string;
let topics = 0;

test.beforeAll(async () => {
  await (cluster = new Cluster()).start(1, () => ["--allowed-origin=localhost"]);
  await (nginx = new Nginx()).start(cluster.urls[0]);
  script = await bundleClient();
});
test.afterAll(() => Promise.all([nginx.stop(), cluster.stop()]));

test.beforeEach(async ({ page }) => {
  const { admin } = new Client({ servers: cluster.urls });
  topic = `topic-${++topics}`;
  await admin.createTopic({ name: topic, partitions: 1, replicas: 1 });
  await admin.createSubscription({ topic, name: "s" });
  await page.goto(`${nginx.url}/page`);
  await page.addScriptTag({ content: script });
});

test("nginx's own 404 ends neither a subscriber nor a producer", async ({ page }) => {
  await page.exposeFunction("setOutage", (on: boolean) => nginx.setOutage(on));
  const { seen, errors } = await page.evaluate(async (topic) => {
    const client = new tapedeck.Client({ servers: location.origin });
    const producer = await client.producer(topic);
    await producer.publish({ payload: "before" });
    const seen: string[] = [];
    const errors: string[] = [];
    let published: Promise<unknown> | undefined;
    for await (const message of client.subscribe(`${topic}/s`, { onError: (error) => errors.push(String(error)) })) {
      if (seen.push(message.text()) === 1) {
        await setOutage(true);
        setTimeout(() => void setOutage(false), 9000);
        published = producer.publish({ payload: "during" });
      }
      message.ack();
      if (seen.includes("during")) break;
    }
    await published;
    return { seen, errors };
  }, topic);
  expect([...new Set(seen)]).toEqual(["before", "during"]);
  expect(errors).toContainEqual(expect.stringContaining("HTTP 404 from a proxy"));
});

test("a batch that gets nginx's 413 fails at once, and its partition goes on", async ({ page }) => {
  let large = 0;
  page.on("response", (response) => (large += Number(response.status() === 413)));
  const [refused, offset] = await page.evaluate(async (topic) => {
    const producer = await new tapedeck.Client({ servers: location.origin }).producer(topic, {
      deliveryTimeoutMs: 10_000,
    });
    const refused = producer
      .publish({ payload: new Uint8Array(1 << 20) })
      .catch(({ code, message, outcomeUnknown }: TapedeckError) => ({ code, message, outcomeUnknown }));
    const { offset } = await producer.publish({ payload: "small" });
    return [await refused, Number(offset)];
  }, topic);
  expect(refused).toEqual({
    code: Code.InvalidArgument,
    message: expect.stringContaining("HTTP 413 from a proxy"),
    outcomeUnknown: false,
  });
  expect([offset, large]).toEqual([0, 1]);
});

test("StreamPull delivers through nginx as messages come", async ({ page }) => {
  const payload = await page.evaluate(async (topic) => {
    const client = new tapedeck.Client({ servers: location.origin });
    await (await client.producer(topic)).publish({ payload: "streamed" });
    const signal = AbortSignal.timeout(10_000);
    for await (const { messages } of client.pubsub.streamPull({ subscription: `${topic}/s` }, { signal }))
      if (messages[0]) return new TextDecoder().decode(messages[0].payload);
    return "the stream ended";
  }, topic);
  expect(payload).toBe("streamed");
});

test("a page on an allowed origin may send tracing headers", async ({ page }) => {
  const servers = nginx.url.replace("127.0.0.1", "localhost");
  const name = await page.evaluate(
    async ({ servers, topic }) => {
      const headers = {
        traceparent: "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
        tracestate: "shop=1",
        baggage: "user=ann",
      };
      const client = new tapedeck.Client({ servers, timeoutMs: 5000 });
      return (await client.admin.getTopic({ topic }, { headers })).name;
    },
    { servers, topic },
  );
  expect(name).toBe(topic);
});

import { expect, test } from "@playwright/test";
import { Cluster, range } from "../../testing/cluster.js";
import { bundleClient } from "../../testing/bundle.js";
import { Client, Code, type Tail } from "../src/index.js";

// These exist in the page.
declare const tapedeck: { Client: typeof Client };
declare const seen: [partition: number, offset: number, id: number][];

let cluster: Cluster;
let client: Client;

test.describe.configure({ timeout: 180_000 });
test.beforeAll(async () => {
  test.setTimeout(180_000);
  await (cluster = new Cluster()).start(3, () => ["--allowed-origin=localhost"]);
  client = new Client({ servers: cluster.urls, timeoutMs: 120_000 });
});
test.afterAll(() => cluster.stop());

async function take(tail: Tail, count: number): Promise<string[]> {
  const texts: string[] = [];
  for await (const message of tail) if (texts.push(message.text()) === count) break;
  return texts;
}

test("a tail starts, filters, resumes, and refuses a topic that was created again", async () => {
  const topic = "events";
  await client.admin.createTopic({ name: topic, partitions: 1 });
  const producer = await client.producer(topic);
  await producer.publish({ payload: "a" });
  const tail = await client.tail(topic);
  await Promise.all(["b", "c", "d"].map((payload) => producer.publish({ payload, attributes: { payload } })));

  expect(await take(tail, 1)).toEqual(["b"]);
  expect(await take(await client.tail(topic, { from: tail.cursor }), 2)).toEqual(["c", "d"]);
  expect(await take(tail, 2)).toEqual(["c", "d"]);
  expect(await take(await client.tail(topic, { from: new Date(0) }), 1)).toEqual(["a"]);
  const filter = 'attributes.payload == "d"';
  expect(await take(await client.tail(topic, { from: "earliest", filter }), 1)).toEqual(["d"]);
  const stop = new AbortController();
  const idle = take(await client.tail(topic, { signal: stop.signal }), 1);
  stop.abort();
  expect(await idle).toEqual([]);
  await expect(client.tail(topic, { filter: "attributes." })).rejects.toMatchObject({ field: "filter" });
  expect(tail.cursor.clusterId).toBeGreaterThan(0n);
  await expect(client.tail(topic, { from: { ...tail.cursor, clusterId: 1n } })).rejects.toMatchObject({
    code: Code.NotFound,
  });

  await client.admin.deleteTopic({ topic });
  await client.admin.createTopic({ name: topic, partitions: 1 });
  await expect(take(tail, 1)).rejects.toMatchObject({ code: Code.NotFound });
});

test("a tail reads the last messages, stops at the end, and says when it has caught up", async () => {
  const topic = "history";
  await client.admin.createTopic({ name: topic, partitions: 3 });
  const producer = await client.producer(topic);
  for (const i of range(5)) await producer.publish({ partition: i % 2, payload: String(i) });
  const tail = await client.tail(topic, { from: { last: 3 }, stopAtEnd: true });
  const saved = tail.cursor;
  await producer.publish({ partition: 2, payload: "5" });
  expect((await take(tail, Infinity)).sort()).toEqual(["2", "3", "4"]);
  expect(await take(tail, Infinity)).toEqual([]);

  const stop = new AbortController();
  const resumed = await client.tail(topic, { from: saved, signal: stop.signal, onCaughtUp: () => stop.abort() });
  expect((await take(resumed, Infinity)).sort()).toEqual(["2", "3", "4", "5"]);

  const early = new AbortController();
  const unfinished = await client.tail(topic, { from: "earliest", stopAtEnd: true, signal: early.signal });
  early.abort();
  await expect(take(unfinished, Infinity)).rejects.toMatchObject({ code: Code.Canceled });
  await producer.close();
});

test("Chromium sees each message once and in order through a leader kill, a paused tab and new partitions", async ({
  page,
}) => {
  const topic = "orders";
  await client.admin.createTopic({ name: topic, partitions: 3 });
  let published = 0;
  const publish = async (partitions: number) => {
    const producer = await client.producer(topic);
    await Promise.all(range(300).map((i) => producer.publish({ partition: i % partitions, json: published++ })));
    await producer.close();
  };
  const seenCount = () => page.evaluate(() => seen.length);
  const catchUp = () => expect.poll(seenCount, { timeout: 90_000 }).toBeGreaterThanOrEqual(published);

  // The stream starts at the leader that is killed.
  const { leader, leaderAddress } = (await client.admin.getTopic({ topic })).partitions[0];
  const servers = [...new Set([`http://${leaderAddress}`, ...cluster.urls])];
  await page.goto(`${servers[1]}/healthz`);
  await page.addScriptTag({ content: await bundleClient() });
  await page.evaluate(
    async ({ servers, topic }) => {
      Object.assign(globalThis, { seen: [] });
      const tail = await new tapedeck.Client({ servers, timeoutMs: 120_000 }).tail(topic, { maxMessages: 20 });
      void (async () => {
        for await (const m of tail) seen.push([m.partition, Number(m.offset), m.json<number>()]);
      })();
    },
    { servers, topic },
  );
  await publish(3);
  await expect.poll(seenCount, { timeout: 90_000 }).toBeGreaterThan(0);

  await Promise.all([publish(3), cluster.kill(leader)]);
  await catchUp();

  // The debugger stops all of the page's tasks and timers, as a browser does when it freezes a tab.
  const devtools = await page.context().newCDPSession(page);
  await devtools.send("Debugger.enable");
  const paused = new Promise((resolve) => devtools.once("Debugger.paused", resolve));
  const stopped = devtools.send("Runtime.evaluate", { expression: "debugger" });
  await paused;
  const beforePause = published;
  await cluster.startNode(leader);
  await client.admin.updateTopic({ topic, partitions: 5 });
  await publish(5);
  const during = await devtools.send("Runtime.evaluate", { expression: "seen.length" });
  expect(during.result.value).toBe(beforePause);
  await devtools.send("Debugger.resume");
  await stopped;
  await publish(5);
  await catchUp();

  const all = await page.evaluate(() => seen);
  expect(all.map(([, , id]) => id).sort((a, b) => a - b)).toEqual(range(published));
  for (const partition of range(5)) {
    const own = all.filter((message) => message[0] === partition);
    expect(own.map(([, offset]) => offset)).toEqual(range(partition < 3 ? 320 : 120));
    const ids = own.map(([, , id]) => id);
    expect(ids).toEqual([...ids].sort((a, b) => a - b));
  }
});

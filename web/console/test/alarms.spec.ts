import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { expect, type Page } from "@playwright/test";
import kafkajs from "kafkajs";
import {
  AlarmReportSchema,
  AlarmScope,
  GetClusterResponseSchema,
  GroupHealth,
  Mode,
  type GetClusterResponse,
} from "../../client/src/api.js";
import { Client } from "../../client/src/index.js";
import { Cluster, freeAddresses, range } from "../../testing/cluster.js";
import { alarms, button, expectBothWidths, screenshot, stat, test } from "./fixtures.js";

let cluster: Cluster;
let client: Client;
let brokers: string[];

test.beforeAll(async () => {
  cluster = new Cluster();
  brokers = await freeAddresses(3);
  await cluster.start(3, (id) => [`--kafka-listen=${brokers[Number(id[1]) - 1]}`]);
  client = new Client({ servers: cluster.urls });
});
test.afterAll(() => cluster.stop());

const open = (page: Page, path: string) => page.goto(`${cluster.urls[0]}/console${path}`);
const status = (page: Page) => page.locator(".page-header .badge");

/** Counts the elements that have the green of the light theme. */
const countGreen = (page: Page) =>
  page
    .locator("main *")
    .evaluateAll((all) => all.filter((e) => getComputedStyle(e).color === "rgb(18, 112, 63)").length);

async function publish(topic: string, count: number) {
  const producer = await client.producer(topic);
  await Promise.all(range(count).map((id) => producer.publish({ json: { id } })));
}

async function openWith(page: Page, change: (view: GetClusterResponse) => void) {
  await page.unrouteAll({ behavior: "ignoreErrors" });
  await page.route("**/GetCluster", async (route) => {
    const view = fromBinary(GetClusterResponseSchema, await (await route.fetch()).body());
    change(view);
    await route.fulfill({
      contentType: "application/proto",
      body: Buffer.from(toBinary(GetClusterResponseSchema, view)),
    });
  });
  await open(page, "/cluster");
}

test("nothing is green while the answer is loading, has failed, is partial or is overdue", async ({ page }) => {
  await page.clock.install();
  await open(page, "/cluster");
  await expect(status(page)).toHaveText("Healthy");
  expect(await countGreen(page)).toBeGreaterThan(0);
  await screenshot(page, "alarms-none");

  await page.route("**/GetCluster", () => {}); // no response
  await page.clock.fastForward(60_000); // as after the computer has slept
  await expect(status(page)).toHaveText("Unknown");
  await expect(page.getByRole("alert")).toContainText("The state is unknown since");
  expect(await countGreen(page)).toBe(0);

  await page.reload();
  await expect(page.getByRole("progressbar")).toBeVisible();
  await expect(status(page)).toHaveText("Not known yet");
  expect(await countGreen(page)).toBe(0);

  await page.route("**/GetCluster", (route) =>
    route.fulfill({ status: 500, json: { code: "internal", message: "no" } }),
  );
  await page.reload();
  await expect(page.getByRole("alert")).toContainText("Could not load this data");
  await expect(status(page)).toHaveText("Not known yet");
  expect(await countGreen(page)).toBe(0);
  await screenshot(page, "alarms-failed");

  const unchecked = "3 subscriptions could not be checked: the request timed out.";
  for (const [text, report] of [
    ["older release", undefined],
    [unchecked, create(AlarmReportSchema, { unchecked: [unchecked] })],
  ] as const) {
    await openWith(page, (view) => (view.alarmReport = report));
    await expect(page.getByRole("note")).toContainText(text);
    await expect(status(page)).toHaveText("Unknown");
    expect(await countGreen(page)).toBe(0);
  }
  await screenshot(page, "alarms-partial");
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

test("the page shows the broker's verdicts on nodes and groups, and says how many alarms it leaves out", async ({
  page,
}) => {
  await openWith(page, (view) => {
    const listed = range(100).map((i) => ({ title: "Stuck", subscription: `t/s${i}`, summary: "<b>no</b>" }));
    view.alarmReport = create(AlarmReportSchema, { alarms: listed, total: 1500 });
    for (const node of view.nodes) node.diskStalled = node.id === "n3";
    for (const group of view.groups.slice(-1)) group.health = GroupHealth.CUT_LINK;
  });
  await expect(status(page)).toHaveText("1,500 alarms");
  await expect(alarms(page)).toHaveCount(10);
  await expect(alarms(page).first()).toContainText("<b>no</b>");
  await button(page, "Show 100").click();
  await expect(page.getByText("The 100 most urgent of 1,500")).toBeVisible();
  await expect(page.getByRole("region", { name: "Nodes" }).getByRole("row", { name: "n3" })).toContainText(
    "Disk stalled",
  );
  await expect(page.getByRole("region", { name: "Placement" }).locator("tbody tr").first()).toContainText("Cut link");
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

test("serious alarms come first, and every alarm links to its page", async ({ page }) => {
  test.slow(); // a group's backlog must wait for a minute
  const group = "x/../<b>100%41</b> & more?";
  for (const name of ["events", "jobs", "jobs.dead"]) await client.admin.createTopic({ name });
  await publish("events", 20);
  await publish("jobs", 20);
  const consumer = new kafkajs.Kafka({ brokers, logLevel: kafkajs.logLevel.NOTHING }).consumer({
    groupId: group,
    maxWaitTimeInMs: 200,
  });
  await consumer.subscribe({ topic: "events" });
  await consumer.run({ autoCommit: false, eachMessage: async () => {} });
  await consumer.commitOffsets([{ topic: "events", partition: 0, offset: "1" }]);
  await consumer.disconnect();

  const idle = [...range(4).map((i) => `events/a${i}`), "events/redrive"];
  const serious = ["events/y-failing", "events/z-stuck"];
  for (const ref of [...idle, ...serious]) {
    const mode = ref === serious[0] ? Mode.SHARED : Mode.ORDERED;
    const quickly = { stuckAfter: { seconds: 1n }, maxBackoff: { seconds: 1n } };
    await client.admin.createSubscription({ topic: "events", name: ref.split("/")[1], mode, ...quickly });
  }
  await client.admin.createSubscription({
    topic: "jobs",
    name: "run",
    maxDeliveryAttempts: 1,
    deadLetterTopic: "jobs.dead",
  });
  // Unlike failures, a skip leaves the diagnosis as it is some minutes after them.
  await client.skip("jobs/run", { partition: 0, offset: 0n }, { through: 19n });
  const workers = serious.map((ref) => client.subscribe(ref, { onError() {} }));
  const running = workers.map((worker) => worker.run(() => Promise.reject(new Error("the database is down"))));

  await open(page, "/subscriptions/jobs/run");
  const letters = page.getByRole("note").filter({ hasText: "20 dead letters" });
  await expect(letters).toBeVisible();
  await expect(status(page)).not.toHaveClass(/good/);
  await screenshot(page, "alarms-subscription-letters");
  await letters.getByRole("link").click();
  await expect(page).toHaveURL(/dead-letters\/jobs\.dead$/);

  await open(page, "/cluster");
  const names = [...serious, ...idle, group, "jobs.dead"];
  await expect(alarms(page).getByRole("link")).toHaveText(names, { timeout: 150_000 });
  await expect(alarms(page).filter({ hasText: group })).toContainText("No consumer");
  await expect(status(page)).toHaveText("9 alarms");
  await screenshot(page, "alarms", true);
  for (const name of names) {
    await alarms(page).getByRole("link", { name, exact: true }).click();
    await expect(page.getByRole("heading", { level: 1 })).toHaveText(name);
    await expect(status(page).first()).toHaveClass(name === "jobs.dead" ? /warn/ : /bad/);
    if (name === group) await screenshot(page, "alarms-group");
    await page.goBack();
  }
  await expect(alarms(page)).toHaveCount(names.length);
  await expectBothWidths(page, "alarms");
  await Promise.all([...workers.map((worker) => worker.close()), ...running]);
});

test("a lost node makes the answer partial, and a stopped cluster makes it unknown", async ({ page, context }) => {
  await client.admin.createTopic({ name: "single", partitions: 3, replicas: 1 });
  await client.admin.createSubscription({ topic: "single", name: "s" });
  await client.admin.createTopic({ name: "ticks" });
  await client.admin.createSubscription({
    topic: "ticks",
    name: "s",
    maxDeliveryAttempts: 1,
    deadLetterTopic: "single",
  });
  const tail = await context.newPage();
  await open(tail, "/topics/ticks/messages?from=live");
  await expect(tail.getByText("Live", { exact: true })).toBeVisible();

  await cluster.kill("n3");
  await open(page, "/subscriptions/ticks/s");
  await expect(page.getByText("Waiting dead letters are unknown")).toBeVisible();
  expect(await countGreen(page)).toBe(0);
  await open(page, "/cluster");
  await expect(page.getByRole("note")).toContainText("1 subscription could not be checked");
  await expect(status(page)).toContainText("At least");
  await expect(alarms(page).first()).toContainText("No quorum");
  expect(await countGreen(page)).toBe(0);
  await screenshot(page, "alarms-node-lost");
  await alarms(page).first().getByRole("link", { name: "single" }).click();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("single");
  await page.goBack();
  await expect(stat(page, "Nodes up")).toHaveText("2 of 3");

  const { alarmReport } = await client.admin.getCluster({ alarmScope: AlarmScope.NODES });
  expect(alarmReport?.unchecked).toEqual([]);

  await Promise.all(["n1", "n2"].map((id) => cluster.kill(id)));
  for (const [name, stopped] of Object.entries({ cluster: page, tail })) {
    await expect(stopped.getByRole("alert").first()).toContainText(/The state is unknown since \d{4}-/);
    expect(await countGreen(stopped)).toBe(0);
    await expect(status(stopped)).toHaveText("Unknown");
    await screenshot(stopped, `alarms-stopped-${name}`);
  }
  await expect(stat(page, "Nodes up")).toHaveText("Unknown");
  await expect(tail.getByText("Live", { exact: true })).toHaveCount(0);
});

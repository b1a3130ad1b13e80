import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, type Page } from "@playwright/test";
import { CleanupPolicy, Mode } from "../../client/src/api.js";
import { Client, type Delivery } from "../../client/src/index.js";
import { Cluster, range } from "../../testing/cluster.js";
import { alarms, button, expectBothWidths, expectToFit, fillDialog, rows, screenshot, stat, test } from "./fixtures.js";

let cluster: Cluster;
let client: Client;

test.beforeAll(async () => {
  cluster = new Cluster();
  await cluster.start(3, (id) => [
    `--object-store=file://${cluster.directory}/objects`,
    "--segment-size=1MiB",
    "--push-allow=loopback",
    `--rack=zone-${id[1]}`,
  ]);
  client = new Client({ servers: cluster.urls });
});
test.afterAll(() => cluster.stop());

const open = (page: Page, path: string) => page.goto(`${cluster.urls[0]}/console${path}`);

async function publish(topic: string, ids: number[]) {
  const producer = await client.producer(topic);
  await Promise.all(
    ids.map((id) =>
      producer.publish({
        key: `customer-${id % 17}`,
        json: { id, item: "lamp", price: 24.5 },
        attributes: { region: "eu" },
      }),
    ),
  );
}

async function consume(subscription: string, count: number) {
  const ids: number[] = [];
  for await (const message of client.subscribe(subscription)) {
    message.ack();
    if (ids.push(message.json<{ id: number }>().id) === count) break;
  }
  return ids.sort((a, b) => a - b);
}

test("empty and missing pages explain themselves", async ({ page }) => {
  for (const [path, text] of Object.entries({
    "": "3 of 3",
    "/topics": "No topics yet",
    "/subscriptions": "No subscriptions yet",
    "/dead-letters": "No subscription has a dead-letter topic",
    "/topics/missing": "Not found",
    "/nowhere": "Page not found",
  })) {
    await open(page, path);
    await expect(page.getByRole("main")).toContainText(text);
    await screenshot(page, `empty${path.replaceAll("/", "-")}`);
  }
});

test("create, publish, tail and delete; HTML stays text", async ({ page }) => {
  await open(page, "/topics");
  await fillDialog(page, "Create topic", { Name: "Web Events", Partitions: "3" });
  await page.keyboard.press("Enter");
  await expect(page.getByRole("alert")).toContainText("only A-Z a-z");
  await screenshot(page, "create-topic");
  await page.getByLabel("Name").fill("web.events");
  await page.keyboard.press("Enter");
  await expect(rows(page)).toHaveCount(3);
  await screenshot(page, "empty-topic");
  await page.getByRole("link", { name: "Messages" }).click();
  await button(page, "Live tail").click();
  await expect(page.getByText("Waiting for messages")).toBeVisible();

  const html = "<img src=x onerror=alert(1)><b>bold</b>";
  await fillDialog(page, "Publish", {
    Key: html,
    Payload: `{"id":12345678901234567890,"tags":["${html}",{}]}`,
    Attributes: `<b>name</b>=${html}`,
  });
  await screenshot(page, "publish");
  await button(page, "Publish").click();
  await expect(rows(page)).toContainText([html]);
  await publish("web.events", range(5));
  await expect(rows(page)).toHaveCount(6);
  await screenshot(page, "tail");

  await rows(page).last().getByRole("button").press("Enter");
  await page.reload(); // the URL identifies the message
  await expect
    .poll(() => page.locator("pre").textContent())
    .toBe(`{\n  "id": 12345678901234567890,\n  "tags": [\n    "${html}",\n    {}\n  ]\n}`);
  await expect(stat(page, "Key")).toHaveText(html);
  await expect(page.getByRole("dialog").getByRole("cell")).toHaveText(["<b>name</b>", html]);
  await expect(page.locator("main img, main b")).toHaveCount(0);
  await screenshot(page, "message");
  await page.keyboard.press("Escape");

  await button(page, "Delete").press("Enter");
  await expect(button(page, "Delete permanently")).toBeDisabled();
  await screenshot(page, "delete");
  await button(page, "Cancel").press("Enter");
  await expect(button(page, "Delete")).toBeFocused();
  await fillDialog(page, "Delete", { "Type web.events to confirm": "web.events" });
  await button(page, "Delete permanently").click();
  await expect(page.getByText("No topics yet")).toBeVisible();
});

test("browse by page, offset and time, and replay from a time", async ({ page }) => {
  await client.admin.createTopic({ name: "orders", partitions: 4 });
  await publish("orders", range(90));
  const boundary = new Date(Math.ceil(Date.now() / 1000) * 1000 + 1000);
  const localTime = boundary.toLocaleString("sv", { timeZone: "Europe/Berlin" }).replace(" ", "T").replace(/:00$/, "");
  await open(page, "/subscriptions");
  await fillDialog(page, "Create subscription", { Topic: "orders", Name: "mail" });
  await screenshot(page, "create-subscription");
  await button(page, "Create").click();
  await expect(page.getByRole("note")).toContainText("No consumer is connected, with 90 messages waiting");
  await screenshot(page, "subscription-idle");
  await expect.poll(Date.now).toBeGreaterThan(boundary.getTime());
  const later = range(120).slice(90);
  await publish("orders", later);

  await fillDialog(page, "Replay", { "Append time (Europe/Berlin)": localTime });
  await expect(stat(page, "Skipped")).toHaveText("90");
  await expect(button(page, "Skip messages")).toBeDisabled();
  await consume("orders/mail", 120);
  await expect(stat(page, "Delivered again")).toHaveText("30");
  await screenshot(page, "replay");
  await button(page, "Replay messages").click();
  await expect(stat(page, "Lag")).toHaveText("30");
  await expect(stat(page, "Backlog")).toHaveText("30");
  expect(await consume("orders/mail", 30)).toEqual(later);

  await open(page, "/topics/orders/messages");
  const shownIds = async () => (await page.locator("td.clip").allTextContents()).map((text) => JSON.parse(text).id);
  for (const start of ["Newest", "Oldest"]) {
    await page.getByLabel("Start at").selectOption(start);
    const ids = [];
    for (const label of ["1–50", "51–100", "101–120"]) {
      if (ids.length > 0) await button(page, "Next page").click();
      await expect(page.getByText(`${label} of 120`, { exact: true })).toBeVisible();
      ids.push(...(await shownIds()));
    }
    expect(new Set(ids).size).toBe(120);
    expect(new Set(start === "Newest" ? ids.slice(0, 30) : ids.slice(90))).toEqual(new Set(later));
  }
  await page.getByLabel("Start at").selectOption("Time");
  await page.getByLabel("Local time").fill(localTime);
  await button(page, "Go").click();
  await expect.poll(async () => new Set(await shownIds())).toEqual(new Set(later));
  await screenshot(page, "messages");
  await page.getByLabel("Start at").selectOption("Event time");
  await page.getByLabel("Local time").fill(localTime);
  await button(page, "Go").click();
  await expect.poll(async () => new Set(await shownIds())).toEqual(new Set(later));
  await open(page, "/topics/orders/messages?partition=1&from=offset&at=7");
  await expect(rows(page).first().locator(".number")).toContainText([/^1$/, /^7$/]);
});

test("a topic shows its rate, skew and tiered bytes", async ({ page }) => {
  await client.admin.createTopic({ name: "images", partitions: 2, localRetentionTime: { seconds: 1n } });
  const producer = await client.producer("images");
  await Promise.all(
    range(30).map(() => producer.publish({ partition: 1, payload: new Uint8Array(100_000).fill(0xfe) })),
  );
  await open(page, "/topics/images");
  await expect(stat(page, "Partition skew")).toHaveText("2.00×");
  await expect(stat(page, "Object store")).toContainText("MiB");
  await expect(page.getByRole("figure")).toContainText(/Peak [1-6](\.\d+)?$/); // 30 messages in a step of about 10 s
  await page.emulateMedia({ colorScheme: "dark" });
  await screenshot(page, "topic-dark");
  await page.getByRole("link", { name: "Settings" }).click();
  await expect(stat(page, "Local retention")).toHaveText("1s");
  await screenshot(page, "topic-settings");
  await page.setViewportSize({ width: 420, height: 860 });
  await page.getByRole("link", { name: "Overview" }).click();
  await screenshot(page, "topic-narrow");
  await open(page, "/topics/images/messages?message=1-0");
  await expect(page.locator("pre")).toContainText("000000 fe fe");
});

test("a compacted topic shows its progress, and its pages pass gaps", async ({ page }) => {
  await client.admin.createTopic({ name: "prices" });
  const producer = await client.producer("prices");
  // The offsets 100 to 399 stay, and so do the last two.
  const key = (i: number) => (i < 100 || i >= 400 ? "hot" : `key-${i}`);
  await Promise.all(range(5000).map((i) => producer.publish({ key: key(i), json: { i } })));
  await producer.publish({ key: "gone", tombstone: true });
  const cleanup = { policy: CleanupPolicy.COMPACT, maxCompactionLag: { seconds: 1n } };
  await client.admin.updateTopic({ topic: "prices", cleanup });
  await open(page, "/topics/prices");
  await expect(rows(page).last()).toContainText(/Idle5001/, { timeout: 30_000 });
  await expect(stat(page, "Messages")).toHaveText("≤ 5,001");
  await screenshot(page, "topic-compacted", true);
  await open(page, "/cluster");
  const { topics } = await client.admin.listTopics({});
  await expect(page.getByText(new RegExp(`^In ${topics.length} topics?$`))).toBeVisible(); // without the hidden one
  const offsets = () => rows(page).locator("td:nth-child(3)").allTextContents();
  await open(page, "/topics/prices/messages");
  await expect(rows(page).first()).toContainText("Tombstone");
  const newestFirst = [5000, 4999, ...range(300).map((i) => 399 - i)].map(String);
  for (const i of range(7)) {
    if (i > 0) await button(page, "Next page").click();
    await expect.poll(offsets).toEqual(newestFirst.slice(50 * i, 50 * i + 50));
  }
  await expect(button(page, "Next page")).toBeDisabled();
  await open(page, "/topics/prices/messages?from=offset&at=398");
  await expect.poll(offsets).toEqual(["398", "399", "4999", "5000"]);
  await open(page, "/topics/prices/messages?message=0-1000");
  await expect(page.getByRole("dialog")).toContainText("no message at this position");
  await open(page, "/topics/prices/search?key=hot");
  await button(page, "Search").click();
  await expect.poll(offsets).toEqual(["4999"]);
  await open(page, "/topics/prices/settings");
  await expect(stat(page, "Retention time")).toHaveText("Does not apply");
  await client.admin.deleteTopic({ topic: "prices" });
});

test("create a compacted topic, edit its cleanup settings, and confirm what a new policy deletes", async ({ page }) => {
  const policy = page.getByLabel("Cleanup policy");
  const stored = async () => (await client.admin.getTopic({ topic: "rates" })).cleanup;
  await open(page, "/topics");
  await fillDialog(page, "Create topic", { Name: "rates" });
  await policy.selectOption("compact");
  await expect(page.getByLabel("Retention in days")).toBeDisabled();
  await page.getByLabel("Minimum compaction lag").fill("soon");
  await button(page, "Create").click();
  await expect(page.getByRole("alert")).toContainText("Minimum compaction lag must be a duration");
  await page.getByLabel("Minimum compaction lag").fill("5m");
  await button(page, "Create").click();
  await page.getByRole("link", { name: "Settings" }).click();
  await expect(stat(page, "Cleanup policy")).toHaveText("compact");
  await expect(stat(page, "Minimum compaction lag")).toHaveText("5m");

  await fillDialog(page, "Edit", { "Tombstone retention": "2h", "Maximum compaction lag": "1m" });
  await button(page, "Save").click();
  await expect(page.getByRole("alert")).toContainText("at least the minimum lag");
  await page.getByLabel("Minimum compaction lag").fill("0");
  await button(page, "Save").click();
  await expect(stat(page, "Minimum compaction lag")).toHaveText("None");
  expect(await stored()).toMatchObject({
    policy: CleanupPolicy.COMPACT,
    tombstoneRetention: { seconds: 7200n },
    maxCompactionLag: { seconds: 60n },
  });

  await button(page, "Edit").click();
  for (const name of ["compact,delete", "delete"]) {
    await policy.selectOption(name);
    await expect(page.getByLabel("Delete the messages older than 7d, even the latest of a key.")).toBeVisible();
    await expect(button(page, "Save")).toBeDisabled();
  }
  await page.getByRole("checkbox").check();
  await page.getByLabel("Retention size per partition").fill("1GiB");
  await expect(button(page, "Save")).toBeDisabled(); // the confirmation was for another loss
  await page.getByLabel("older than 7d or beyond 1GiB per partition").check();
  await screenshot(page, "edit-cleanup");
  await button(page, "Save").click();
  await expect(stat(page, "Cleanup policy")).toHaveText("delete");
  await expect(stat(page, "Retention time")).toHaveText("7d");

  await button(page, "Edit").click();
  await policy.selectOption("compact,delete");
  await expect(button(page, "Save")).toBeDisabled();
  await page.getByLabel("Delete all but the latest message of each key").check();
  await button(page, "Save").click();
  await expect(stat(page, "Cleanup policy")).toHaveText("compact,delete");
  expect(await stored()).toMatchObject({ policy: CleanupPolicy.COMPACT_DELETE, maxCompactionLag: { seconds: 60n } });
  await client.admin.deleteTopic({ topic: "rates" });
});

test("the live tail pauses, and leaves out what it cannot show", async ({ page }) => {
  await client.admin.createTopic({ name: "ticks", partitions: 2 });
  await publish("ticks", range(3));
  await open(page, "/topics/ticks/messages?from=live");
  await expect(rows(page)).toHaveCount(3);
  await button(page, "Pause").click();
  await publish("ticks", range(5000));
  await expect(rows(page)).toHaveCount(3);
  await button(page, "Resume").click();
  await expect(page.getByText(/Left out [\d,]+ messages/)).toBeVisible();
  await publish("ticks", [123456]);
  await expect(rows(page).filter({ hasText: "123456" })).toHaveCount(1);
  await expect(rows(page)).toHaveCount(200);
  await client.admin.deleteTopic({ topic: "ticks" });
});

test("a subscription shows why it is stalled", async ({ page }) => {
  await client.admin.createTopic({ name: "payments", partitions: 2 });
  await client.admin.createSubscription({ topic: "payments", name: "ledger", stuckAfter: { seconds: 2n } });
  await publish("payments", range(40));
  await open(page, "/subscriptions/payments/ledger");
  const held: Delivery[] = [];
  for await (const message of client.subscribe("payments/ledger", { member: "worker-1" })) {
    if (held.push(message) < 40) continue;
    await expect(page.getByRole("alert")).toContainText(`offset ${message.offset} in partition ${message.partition}`);
    await expect(page.getByRole("region", { name: "Members" })).toContainText("Stalled for");
    await open(page, "/cluster");
    await expect(alarms(page).first()).toContainText("payments/ledger");
    await open(page, "/subscriptions/payments/ledger");
    await client.admin.updateSubscription({ subscription: "payments/ledger", stuckAfter: {} });
    // A handler that has run for long in the other partition would be the diagnosis.
    for (const other of held) if (other.partition !== held[0].partition) other.ack();
    held[0].nack({ delayMs: 600_000 });
    await expect(page.getByRole("note")).toContainText("is delivered again in 9m");
    await screenshot(page, "subscription", true);
    await open(page, "/subscriptions?q=ledger");
    await expect(rows(page)).toContainText([/Delayed.*as its consumer has asked/]);
    await screenshot(page, "subscriptions");
    break;
  }
});

test("give a subscription a Pub/Sub name and a share group, and remove the name", async ({ page }) => {
  const pubsubName = "projects/shop/subscriptions/wrap";
  await client.admin.createTopic({ name: "gifts", partitions: 1 });
  await open(page, "/subscriptions");
  await fillDialog(page, "Create subscription", {
    Topic: "gifts",
    Name: "wrap",
    "Pub/Sub subscription": pubsubName,
    "Kafka share group": "Wrappers",
  });
  await page.getByLabel("Mode").selectOption("shared");
  await button(page, "Create").click();
  await expect(stat(page, "Pub/Sub subscription")).toHaveText(pubsubName);
  await expect(stat(page, "Share group")).toHaveText("Wrappers");

  await fillDialog(page, "Edit", { "Pub/Sub subscription": "" });
  await page.getByLabel(`End the Pub/Sub clients of ${pubsubName}.`).check();
  await button(page, "Save").click();
  await expect(stat(page, "Pub/Sub subscription")).toHaveCount(0);
  await client.admin.deleteTopic({ topic: "gifts", force: true });
});

test("see a stuck message, pause, resume and skip it", async ({ page }) => {
  for (const name of ["crates", "crates.dead"]) await client.admin.createTopic({ name, partitions: 1 });
  await publish("crates", range(3));
  await open(page, "/subscriptions");
  await fillDialog(page, "Create subscription", {
    Topic: "crates",
    Name: "ship",
    "Dead-letter topic": "crates.dead",
    "Maximum attempts": "100",
    "Stuck after": "1s",
    "Maximum backlog wait": "90s",
  });
  await page.getByRole("dialog").getByLabel("Circuit breaker").selectOption("off");
  await screenshot(page, "create-subscription");
  await button(page, "Create").click();
  await expect(page.getByRole("note").filter({ hasText: "Check the new settings" })).toContainText("outage");
  await expect(stat(page, "Stuck after")).toHaveText("1s");
  await expect(stat(page, "Maximum backlog wait")).toContainText(/90s|1m/);
  await screenshot(page, "subscription-warning");
  await button(page, "Dismiss").click();

  const workers = ["worker-1", "worker-2"].map((member) => client.subscribe("crates/ship", { member, onError() {} }));
  const running = workers.map((worker) =>
    worker.run(({ offset }) => {
      if (offset === 1n) throw new Error("<b>zip</b> `code` is missing");
    }),
  );
  const alarm = page.getByRole("alert").filter({ hasText: "Partition 0 is stuck at offset 1" });
  await expect(alarm).toContainText("last error: <b>zip</b> `code` is missing");
  await expect(alarm.locator("code")).toHaveCount(0); // nothing else was tried, so the message may be good
  await expect(page.getByRole("region", { name: "Affected message" })).toContainText('"id": 1');
  await expect(page.locator(".good")).toHaveCount(0);
  const spare = page.getByRole("region", { name: "Members" }).getByRole("row").filter({ hasText: "Spare" });
  await expect(spare).toContainText(/127\.0\.0\.1.*tapedeck-ts\//);
  await expectBothWidths(page, "stuck");
  await open(page, "/subscriptions?q=crates");
  await expect(rows(page)).toContainText([/Stuck.*Partition 0 is stuck at offset 1/]);
  await expectBothWidths(page, "stuck-list");
  await page.getByRole("link", { name: "crates/ship" }).click();

  await fillDialog(page, "Pause", { "Resume after": "soon" });
  await button(page, "Pause").click();
  await expect(page.getByRole("dialog")).toContainText("Resume after must be a duration");
  await page.getByLabel("Resume after").fill("30m");
  await button(page, "Pause").click();
  await expect(page.getByRole("note")).toContainText(/Delivery was paused .* resumes in (29|30)m/);
  await expect(page.getByRole("dialog")).toHaveCount(0);
  await expectBothWidths(page, "paused");
  await button(page, "Resume").click();
  await page.getByRole("dialog").getByRole("button", { name: "Resume" }).press("Enter");
  await expect(button(page, "Pause")).toBeFocused();

  await expect(alarm).toBeVisible();
  await button(page, "Skip message").click();
  await expect(page.getByLabel("Offset")).toHaveValue("");
  await page.getByRole("dialog").getByLabel("Partition", { exact: true }).fill("0");
  await page.getByLabel("Offset").fill("1");
  await screenshot(page, "skip");
  await button(page, "Skip").click();
  await expect(page.getByRole("note").filter({ hasText: "Dead letters waiting" })).toContainText("1 dead letter");
  await Promise.all([...workers.map((worker) => worker.close()), ...running]);
  await open(page, "/dead-letters/crates.dead");
  await expect(rows(page)).toContainText([/Skipped.*is missing/]);
  await screenshot(page, "skipped-letter");
});

test("a failing subscription shows its circuit breaker, and a skip without dead letters discards", async ({ page }) => {
  await client.admin.createTopic({ name: "mails", partitions: 2 });
  await client.admin.createSubscription({ topic: "mails", name: "send", mode: Mode.SHARED });
  await publish("mails", range(20));
  await open(page, "/subscriptions/mails/send");
  await button(page, "Skip message").click();
  await expect(button(page, "Discard")).toBeDisabled();
  await page.getByRole("dialog").getByLabel("Partition", { exact: true }).fill("0");
  await page.getByRole("dialog").getByLabel("Offset", { exact: true }).fill("0");
  await page.getByLabel("Discard the message").check();
  await button(page, "Discard").click();
  await expect(page.getByRole("status")).toContainText("Discarded offset");
  await expect(stat(page, "Discarded")).toHaveText("1");

  await client.admin.createTopic({ name: "mails.dead" });
  await client.admin.updateSubscription({
    subscription: "mails/send",
    maxDeliveryAttempts: 2,
    deadLetterTopic: "mails.dead",
  });
  await expect(stat(page, "State")).toHaveText("Closed");
  await expect(stat(page, "Dead-letter budget")).toHaveText("10 until a message succeeds");

  const worker = client.subscribe("mails/send", { member: "mailer", onError() {} });
  const running = worker.run(() => Promise.reject(new Error("the mail server is down")));
  await expect(page.getByRole("alert")).toContainText("no more dead letters, last error: the mail server is down");
  await expect(stat(page, "State")).toHaveText("Open");
  await expect(page.locator(".good")).toHaveCount(0);
  await expectBothWidths(page, "failing");

  await button(page, "Edit").click();
  await page.getByRole("dialog").getByLabel("Circuit breaker").selectOption("off");
  await button(page, "Save").click();
  await expect(stat(page, "Dead-letter budget")).toHaveCount(0);
  await Promise.all([worker.close(), running]);
});

test("redrive dead letters, sharing progress with the CLI", async ({ page }) => {
  for (const name of ["jobs", "jobs.dead"]) await client.admin.createTopic({ name, partitions: 2 });
  await client.admin.createSubscription({
    topic: "jobs",
    name: "run",
    mode: Mode.SHARED,
    maxDeliveryAttempts: 1,
    deadLetterTopic: "jobs.dead",
  });
  await publish("jobs.dead", [99]);
  await publish("jobs", range(6));
  const failing = client.subscribe("jobs/run");
  void failing.run((message) => message.reject(new Error("<b>no stock</b>")));
  await expect.poll(async () => (await client.admin.getSubscription({ subscription: "jobs/run" })).lag).toBe(0n);
  await failing.close();

  await open(page, "/dead-letters");
  await expect(rows(page)).toContainText(["7 waiting"]);
  await screenshot(page, "dead-letters");
  await page.getByRole("link", { name: "jobs.dead" }).click();
  await expect(page.getByRole("columnheader", { name: "Error" })).toBeVisible();
  await expect(rows(page).filter({ hasText: '"id":3' })).toContainText("<b>no stock</b>");
  await button(page, "Redrive all").click();
  await screenshot(page, "redrive");
  await button(page, "Redrive").click();
  await expect(page.getByRole("status")).toHaveText("Republished 6 messages");
  await expect(page.getByText("0: not a dead letter")).toBeVisible();
  await expect(page.getByText("1 waiting")).toBeVisible();
  await expect(page.getByText("Redriven", { exact: true })).toHaveCount(6);
  await screenshot(page, "redriven");
  expect(await consume("jobs/run", 6)).toEqual(range(6));
  expect((await cluster.cli("dlq", "list", "jobs.dead")).match(/ redriven /g)).toHaveLength(6);

  await rows(page).filter({ hasText: '"id":3' }).click();
  await expect(page.locator(".letter-error")).toHaveText("<b>no stock</b>");
  await expect(page.getByText("Reason: rejected on attempt 1 of 1")).toBeVisible();
  await screenshot(page, "dead-letter");
  await page.setViewportSize({ width: 375, height: 800 });
  await expect(page.locator(".letter-error")).toBeInViewport();
  const reason = (await page.getByText("Reason: rejected").boundingBox())!;
  expect((await button(page, "Redrive this message").boundingBox())!.y).toBeGreaterThan(reason.y + reason.height);
  await button(page, "Redrive this message").click();
  await button(page, "Redrive").click();
  for await (const message of client.subscribe("jobs/run")) {
    expect([message.keyText(), message.attributes]).toEqual(["customer-3", { region: "eu" }]);
    break;
  }

  // The loop has left its message unacknowledged, which can add a dead letter. The skipped message still waits.
  await publish("jobs.dead", [100, 101]);
  await open(page, "/subscriptions/jobs/run");
  await expect(page.getByText(/^[34] waiting$/)).toBeVisible();
  await screenshot(page, "subscription-dead-letters");
  await open(page, "/dead-letters/jobs.dead");
  await button(page, "Dismiss all").click();
  await button(page, "Dismiss").click();
  await expect(page.getByRole("status")).toHaveText(/Dismissed [34] messages$/);
});

test("schedule and cancel a message", async ({ page }) => {
  await client.admin.createTopic({ name: "reminders" });
  await open(page, "/topics/reminders/scheduled");
  await expect(page.getByText("No scheduled messages")).toBeVisible();
  await button(page, "Publish").click();
  await page.getByLabel("Payload").fill("water the plants");
  await page.getByLabel("Delay").fill("2d");
  await page.getByRole("dialog").getByRole("button", { name: "Publish" }).click();
  await expect(rows(page)).toContainText(["water the plants"]);
  await screenshot(page, "scheduled");
  await rows(page).getByRole("button", { name: "Cancel" }).click();
  await button(page, "Delete message").click();
  await expect(page.getByText("No scheduled messages")).toBeVisible();
});

test("scheduled messages are sorted by due time across pages", async ({ page }) => {
  await client.admin.createTopic({ name: "agenda" });
  const hours = range(1010).map((i) => (i < 1000 ? 1000 - i : i + 1));
  await client.schedule(
    "agenda",
    hours.map((hour) => ({ payload: `hour ${hour}.`, delayMs: hour * 3_600_000 })),
  );
  await open(page, "/topics/agenda/scheduled");
  await expect(rows(page)).toContainText(range(20).map((i) => `hour ${i + 1}.`));
  await expect(page.getByText("1,000 of 1,010 pending messages")).toBeVisible();
  await button(page, "Next page").click();
  await expect(rows(page).first()).toContainText("hour 21.");
  await button(page, "Next set").click();
  await expect(rows(page)).toContainText(range(10).map((i) => `hour ${i + 1001}.`));
});

test("tables escape characters that reorder text", async ({ page }) => {
  await client.admin.createTopic({ name: "bidi", partitions: 1 });
  const producer = await client.producer("bidi");
  await producer.publish({ key: "k\u202e", payload: "p\u2066\u001b", attributes: { a: "v\u200f" } });
  await open(page, "/topics/bidi/messages");
  await expect(rows(page).locator("code")).toHaveText(["k\\u202e", "p\\u2066\\u001b"]);
  await rows(page).getByRole("button").click();
  await expect(page.getByRole("dialog").getByRole("cell")).toHaveText(["a", "v\\u200f"]);
});

test("search by text, key, attribute and time; continue and cancel", async ({ page }) => {
  await client.admin.createTopic({ name: "parcels", partitions: 3 });
  await publish("parcels", range(150));
  const progress = page.getByRole("group", { name: "Progress" });
  const search = async (fields: Record<string, string>) => {
    for (const [label, value] of Object.entries(fields)) await page.getByLabel(label).fill(value);
    await button(page, "Search").click();
  };
  await open(page, "/topics/parcels/search");
  await search({ "Payload contains": '"id":14' });
  await expect(progress).toHaveText("Searched 150 of 150 messages; 11 shown");
  await screenshot(page, "search");
  await search({ "Key is": "customer-4", "Has attribute": "region=eu" });
  await expect(rows(page)).toContainText(['"id":140,']);
  await page.reload(); // the URL holds the criteria
  await search({ "Has attribute": "region=us" });
  await expect(page.getByRole("heading", { name: "No matches", exact: true })).toBeVisible();
  await search({ "Has attribute": "region", "Appended from": "2100-01-01T00:00" });
  await expect(progress).toContainText("0 of 0 messages");

  await open(page, `/topics/parcels/search?text=${encodeURIComponent("l%61mp")}`);
  await expect(page.getByLabel("Payload contains")).toHaveValue("l%61mp");
  await search({ "Payload contains": "lamp" });
  await expect(progress).toHaveText("Stopped after 100 of 150 messages; 100 shown");
  await button(page, "Next matches").click();
  await expect(progress).toHaveText("Searched 150 of 150 messages; 50 shown");
  await rows(page).first().click();
  await expect(page.getByRole("dialog")).toContainText("region");
  await page.keyboard.press("Escape");

  await page.route("**/Fetch", () => {}); // no response
  await search({ "Payload contains": '"id":7,' });
  await expect(progress).toContainText("Searching 0 of 150");
  await button(page, "Cancel").click();
  await expect(page.getByText("No matches so far")).toBeVisible();
  await page.unroute("**/Fetch");
  await button(page, "Continue").click();
  await expect(progress).toHaveText("Searched 150 of 150 messages; 1 shown");
});

test("adding partitions over a backlog is refused until it is forced", async ({ page }) => {
  await client.admin.createTopic({ name: "grown" });
  await client.admin.createSubscription({ topic: "grown", name: "charge" });
  await (await client.producer("grown")).publish({ key: "ann", payload: "lamp" });
  await open(page, "/topics/grown/settings");
  await fillDialog(page, "Edit", { Partitions: "2" });
  await page.getByLabel("Change which partition each key maps to.").check();
  await button(page, "Save").click();
  await expect(page.getByRole("dialog")).toContainText("backlog of 1 in subscription grown/charge");
  await page.getByLabel("Force the change").check();
  await button(page, "Save").click();
  await expect.poll(async () => (await client.admin.getTopic({ topic: "grown" })).partitions.length).toBe(2);
});

test("compaction over a backlog is refused until it is forced", async ({ page }) => {
  await client.admin.createTopic({ name: "unread", partitions: 1 });
  await client.admin.createSubscription({ topic: "unread", name: "charge" });
  await publish("unread", range(1));
  await open(page, "/topics/unread/settings");
  await button(page, "Edit").click();
  await page.getByLabel("Cleanup policy").selectOption("compact");
  await page.getByLabel("Delete all but the latest message of each key").check();
  await button(page, "Save").click();
  await expect(page.getByRole("dialog")).toContainText("backlog of 1 in subscription unread/charge");
  await page.getByLabel("Force the change").check();
  await button(page, "Save").click();
  await expect(stat(page, "Cleanup policy")).toHaveText("compact");
});

test("edit settings, and replay to an offset and a snapshot", async ({ page }) => {
  await client.admin.createTopic({ name: "stock", partitions: 2 });
  await client.admin.createSubscription({ topic: "stock", name: "count" });
  const producer = await client.producer("stock");
  await Promise.all(range(10).map((id) => producer.publish({ partition: 1, json: { id } })));
  await open(page, "/topics/stock/settings");
  await fillDialog(page, "Edit", { "Maximum message size": "2 potatoes" });
  await button(page, "Save").click();
  await expect(page.getByRole("alert")).toContainText("Maximum message size must be a size");
  await client.admin.updateTopic({ topic: "stock", retentionBytes: 1n << 30n }); // by somebody else
  await page.getByLabel("Maximum message size").fill("2MiB");
  await page.getByLabel("Retention time").fill("1d12h");
  await expect(button(page, "Save")).toBeDisabled();
  await page.getByLabel("Delete the messages that exceed the new retention.").check();
  await screenshot(page, "edit-topic");
  await button(page, "Save").click();
  await expect(stat(page, "Retention time")).toHaveText("1d 12h");
  await expect(stat(page, "Maximum message size")).toHaveText("2 MiB");
  await expect(stat(page, "Retention size per partition")).toHaveText("1 GiB");
  await fillDialog(page, "Edit", { "Retention time": "forever" });
  await button(page, "Save").click();
  await expect(stat(page, "Retention time")).toHaveText("Forever");

  await open(page, "/subscriptions/stock/count");
  await fillDialog(page, "Edit", { "Ack deadline": "1m30s", "In-flight limit": "40", "Expires when unused for": "2d" });
  await screenshot(page, "edit-subscription");
  await button(page, "Save").click();
  await expect(stat(page, "Ack deadline")).toHaveText("1m 30s");
  await expect(stat(page, "In-flight limit")).toHaveText("40");
  await expect(stat(page, "Expires")).toHaveText("When unused for 2d");
  await client.admin.updateSubscription({ subscription: "stock/count", filter: "!has(attributes.test)" });
  await expect(stat(page, "Filter")).toContainText("attributes.test");
  await fillDialog(page, "Edit", { "Expires when unused for": "0", Filter: "", "Ack deadline": "0" });
  await button(page, "Save").click();
  await expect(page.getByRole("alert")).toContainText("Ack deadline must be longer than 0");
  await page.getByLabel("Ack deadline").fill("1m");
  await button(page, "Save").click();
  await expect(stat(page, "Expires")).toHaveText("Never");
  await expect(stat(page, "Filter")).toHaveText("None");

  await client.admin.createSnapshot({ subscription: "stock/count", name: "start" });
  await button(page, "Replay").click();
  await button(page, "Offset").click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Partition").selectOption("1");
  await dialog.getByLabel("Offset").fill("11");
  await expect(page.getByRole("alert")).toContainText("between 0 and 10");
  await dialog.getByLabel("Offset").fill("2");
  await page.getByLabel("Skip 2 messages").check();
  await dialog.getByLabel("Offset").fill("7");
  await expect(button(page, "Skip messages")).toBeDisabled(); // the confirmation was for another offset
  await page.getByLabel("Skip 7 messages").check();
  await screenshot(page, "replay-offset");
  await button(page, "Skip messages").click();
  await expect(stat(page, "Lag")).toHaveText("3");
  await button(page, "Replay").click();
  await button(page, "Snapshot").click();
  await dialog.getByLabel("Snapshot").selectOption("start");
  await expect(stat(page, "Delivered again")).toHaveText("7");
  await button(page, "Replay messages").click();
  await expect(stat(page, "Lag")).toHaveText("10");
});

test("a replay to a snapshot of deleted messages warns", async ({ page }) => {
  const subscription = "brief/s";
  await client.admin.createTopic({ name: "brief", retentionTime: { seconds: 1n } });
  await client.admin.createSubscription({ topic: "brief", name: "s" });
  await client.admin.createSnapshot({ subscription, name: "start" });
  await (await client.producer("brief")).publish({ json: 1 });
  await expect.poll(async () => (await client.admin.getTopic({ topic: "brief" })).partitions[0].logStart).toBe(1n);
  await open(page, `/subscriptions/${subscription}`);
  await button(page, "Replay").click();
  await button(page, "Snapshot").click();
  await page.getByRole("dialog").getByLabel("Snapshot").selectOption("start");
  await expect(page.getByRole("dialog")).toContainText("includes 1 message that the topic no longer has");
  await screenshot(page, "replay-deleted");
});

test("lists sort by size, rate and lag, and every page fits a phone", async ({ page }) => {
  test.slow(); // it opens 25 pages
  const [few, large, many] = ["rank.a_few_messages", "rank.b_one_large_message.from_the_warehouse", "rank.c_many"];
  for (const topic of [few, large, many]) {
    await client.admin.createTopic({ name: topic });
    await client.admin.createSubscription({ topic, name: "all" });
  }
  await client.admin.updateSubscription({ subscription: `${large}/all`, maxDeliveryAttempts: 5, deadLetterTopic: few });
  await (await client.producer(large)).publish({ payload: new Uint8Array(50_000).map(() => Math.random() * 256) });
  await publish(few, range(5));
  await publish(many, range(30));
  await open(page, "/topics?q=rank");
  await button(page, "Size").click();
  await expect(rows(page)).toContainText([large, many, few]);
  await button(page, "Rate").click();
  await expect(rows(page)).toContainText([many, few, large]);
  await open(page, "/subscriptions?q=rank&sort=Lag");
  await expect(rows(page)).toContainText([many, few, large]);

  for (const width of [1280, 375]) {
    await page.setViewportSize({ width, height: 800 });
    for (const [name, path] of Object.entries({
      cluster: "/cluster?q=rank",
      topics: "/topics?q=rank",
      topic: `/topics/${large}`,
      messages: `/topics/${few}/messages`,
      search: `/topics/${few}/search`,
      scheduled: `/topics/${few}/scheduled`,
      settings: `/topics/${few}/settings`,
      subscriptions: "/subscriptions?q=rank",
      subscription: `/subscriptions/${large}/all`,
      "dead-letters": "/dead-letters",
      "dead-letter-topic": `/dead-letters/${few}`,
    })) {
      await open(page, path);
      if (name === "search") await button(page, "Search").click();
      await expect(page.locator("tbody tr, .facts, .empty").first()).toBeVisible();
      await screenshot(page, `${width}-${name}`, true);
      if (width === 375) await expectToFit(page);
    }
  }
  await open(page, `/subscriptions/${large}/all`);
  for (const action of ["Replay", "Edit", "Delete"]) {
    await button(page, action).click();
    await screenshot(page, `375-dialog-${action}`);
    await expectToFit(page);
    await page.keyboard.press("Escape");
  }
});

test("the cluster page lists replica moves", async ({ page }) => {
  await client.admin.createTopic({ name: "growing", partitions: 2, replicas: 1 });
  await client.cluster.updateRebalance({ paused: true });
  await client.admin.updateTopic({ topic: "growing", replicas: 3 });
  await open(page, "/cluster");
  const moves = page.getByRole("region", { name: "Rebalancing" }).getByRole("row", { name: "growing/" });
  await expect(moves.first()).toContainText("resize");
  await expect(page.getByRole("note")).toContainText("Rebalancing is paused");
  await screenshot(page, "cluster-moves");
  await client.cluster.updateRebalance({ paused: false });
  await expect(moves).toHaveCount(0);
});

test("killed nodes appear, and the console recovers with them", async ({ page }) => {
  await client.admin.createTopic({ name: "audit" });
  await open(page, "/cluster?q=audit");
  const n3 = page.getByRole("region", { name: "Nodes" }).getByRole("row", { name: "n3" });
  const audit = page.getByRole("region", { name: "Placement" }).getByRole("row", { name: "audit/0" });
  await expect(n3).toContainText(/Up0\.\d+\.0zone-3.*iB free of \d/);
  await cluster.kill("n3");
  await expect(n3).toContainText("Unreachable");
  await expect(audit).toContainText("Under-replicated");
  await screenshot(page, "cluster-degraded");
  await cluster.kill("n2");
  await open(page, "/cluster"); // the console also loads without a quorum
  await expect(page.getByRole("row", { name: "Metadata No quorum" })).toBeVisible();
  await expect(alarms(page).first()).toContainText(/No quorum.*meta.*n1 cannot reach their replicas on n2, n3/);
  await expect(alarms(page).first()).toBeInViewport();
  await expect(stat(page, "Unavailable partitions")).not.toHaveText("0");
  await screenshot(page, "cluster-outage");
  await page.setViewportSize({ width: 1280, height: 800 });
  await expectToFit(page);
  await page.setViewportSize({ width: 375, height: 800 });
  await expect(alarms(page).first()).toBeInViewport();
  await screenshot(page, "375-cluster-outage", true);
  await expectToFit(page);
  await cluster.kill("n1");
  await expect(page.getByRole("alert").first()).toContainText("This data is out of date");
  await screenshot(page, "cluster-down");
  await Promise.all(["n1", "n2", "n3"].map((id) => cluster.startNode(id)));
  await expect(stat(page, "Nodes up")).toHaveText("3 of 3");
  await expect(page.getByRole("alert")).toHaveCount(0);
});

test("with 2,000 topics, only the visible rows are loaded", async ({ page }) => {
  test.slow();
  for (const team of range(20))
    await Promise.all(
      range(100).map((i) => client.admin.createTopic({ name: `team-${team}.events-${i}`, replicas: 1 })),
    );
  const described = new Set();
  page.on(
    "request",
    (request) =>
      request.url().endsWith("/GetTopic") && described.add(/team-\d+\.events-\d+/.exec(request.postData() ?? "")?.[0]),
  );
  await open(page, "/topics?q=team");
  await expect(page.getByText("1–20 of 2,000")).toBeVisible();
  await expect(page.getByText("Healthy")).toHaveCount(20);
  expect(described.size).toBe(20);
  await screenshot(page, "topics");
  await page.keyboard.press("/");
  await page.keyboard.press("End");
  await page.keyboard.type("-19.events-99");
  await expect(rows(page)).toContainText(["team-19.events-99"]);
  for (let i = 0; i < 4; i++) await page.keyboard.press("Tab"); // past the sort buttons
  await page.keyboard.press("Enter");
  await expect(page).toHaveTitle("team-19.events-99 · Tapedeck");
  await open(page, "/cluster");
  await expect(page.getByRole("region", { name: "Placement" }).locator("tbody tr")).toHaveCount(20);
  await expect(page.getByRole("region", { name: "Placement" }).getByRole("cell", { name: "–" })).toHaveCount(0);
  await screenshot(page, "cluster-large");
});

test("a push subscription shows its endpoint's failure and can become a pull subscription", async ({ page }) => {
  const server = createServer((_, response) => response.writeHead(503).end()).listen(0, "127.0.0.1");
  await once(server, "listening");
  try {
    await client.admin.createTopic({ name: "hooks" });
    await publish("hooks", [1]);
    await open(page, "/subscriptions");
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/integrations/notifications/incoming?token=hidden`;
    await fillDialog(page, "Create subscription", { Topic: "hooks", Name: "push", "Push URL": url });
    await page.getByRole("dialog").getByRole("combobox", { name: "Mode" }).selectOption("key");
    await button(page, "Create").click();
    await expect(stat(page, "State").first()).toHaveText(/Failing|Paused/);
    await expect(stat(page, "Last error")).toContainText("HTTP 503");
    await expect(page.getByRole("main")).not.toContainText("hidden");
    await screenshot(page, "push", true);
    await expectToFit(page);
    await fillDialog(page, "Edit", { "Push URL": "" });
    await button(page, "Save").click();
    await expect(stat(page, "Endpoint")).toHaveCount(0);
    expect(await consume("hooks/push", 1)).toEqual([1]);
  } finally {
    server.closeAllConnections();
    server.close();
  }
});

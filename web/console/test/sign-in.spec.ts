import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { create, toBinary } from "@bufbuild/protobuf";
import { expect, type Page } from "@playwright/test";
import { DiagnosisCause, GetGroupResponseSchema, Permission } from "../../client/src/api.js";
import { Client } from "../../client/src/index.js";
import { Cluster } from "../../testing/cluster.js";
import { button, fillDialog, rows, screenshot, stat, test } from "./fixtures.js";

const adminToken = randomBytes(32).toString("hex");
let cluster: Cluster;
let admin: Client;

test.beforeAll(async () => {
  cluster = new Cluster();
  const file = join(cluster.directory, "token");
  writeFileSync(file, adminToken, { mode: 0o600 });
  await cluster.start(1, () => [`--admin-token-file=${file}`]);
  admin = new Client({ servers: cluster.urls, token: adminToken });
  for (const name of ["shop.orders", "payroll"]) await admin.admin.createTopic({ name, replicas: 1 });
});
test.afterAll(() => cluster.stop());

async function signIn(page: Page, token: string) {
  await page.getByLabel("Token").fill(token);
  await button(page, "Sign in").click();
}

async function createToken(principal: string, permission: Permission, resource: string) {
  await admin.auth.grantPermission({ rule: { principal, permission, resource } });
  return admin.auth.createToken({ principal });
}

test("sign in to a linked page, and sign out", async ({ page }) => {
  await page.goto(`${cluster.urls[0]}/console/topics/payroll`);
  await signIn(page, "wrong");
  await expect(page.getByRole("alert")).toContainText("token");
  await screenshot(page, "sign-in");
  await signIn(page, adminToken);
  await expect(stat(page, "Messages")).toHaveText("0");
  await button(page, "Sign out").click();
  await expect(page.getByLabel("Token")).toBeVisible();
  expect(await page.evaluate(() => sessionStorage.length + localStorage.length)).toBe(0);
});

test("a publisher can only publish, until its token is revoked", async ({ page }) => {
  const { secret, token } = await createToken("shop", Permission.PUBLISH, "shop.*");
  await page.goto(`${cluster.urls[0]}/console/`);
  await signIn(page, secret);
  await expect(rows(page)).toHaveText([/shop.orders/]);
  await expect(button(page, "Create topic")).toBeDisabled();
  await page.getByRole("link", { name: "Cluster" }).click();
  await expect(page.getByRole("alert")).toContainText("Permission denied");
  await page.goto(`${cluster.urls[0]}/console/topics/shop.orders/messages`);
  await expect(button(page, "Delete")).toBeDisabled();
  await fillDialog(page, "Publish", { Payload: "lamp" });
  await button(page, "Publish").click();
  await expect(page.getByRole("status")).toContainText("offset 0");
  await expect(page.getByRole("alert")).toContainText("Permission denied");
  await screenshot(page, "denied");
  await admin.auth.revokeToken({ id: token!.id });
  await expect(page.getByText("Your token has expired or was revoked")).toBeVisible();
});

test("a subscriber needs only the consume permission on its subscription", async () => {
  await admin.admin.createSubscription({ topic: "payroll", name: "bank" });
  await (await admin.producer("payroll")).publish({ payload: "salary" });
  const { secret } = await createToken("bank", Permission.CONSUME, "payroll/bank");
  const subscriber = new Client({ servers: cluster.urls, token: async () => secret }).subscribe("payroll/bank");
  await subscriber.run(() => void subscriber.close());
  expect(await admin.admin.getSubscription({ subscription: "payroll/bank" })).toMatchObject({ lag: 0n, members: [] });
});

test("a monitor sees the diagnosis, but neither the message nor the error, and cannot pause", async ({ page }) => {
  await admin.admin.createTopic({ name: "wages", replicas: 1 });
  await admin.admin.createSubscription({ topic: "wages", name: "pay", stuckAfter: { seconds: 1n } });
  const producer = await admin.producer("wages");
  await producer.publish({ payload: "secret sum" });
  await producer.publish({ payload: "secret sum that waits" });
  const worker = admin.subscribe("wages/pay", { onError() {} });
  const running = worker.run((message) => Promise.reject(new Error(message.text())));
  await page.goto(`${cluster.urls[0]}/console/subscriptions/wages/pay`);
  await signIn(page, (await createToken("watcher", Permission.MONITOR, "")).secret);
  await expect(page.getByRole("alert")).toContainText("Partition 0 is stuck at offset 0");
  await expect(page.getByRole("region", { name: "Affected message" })).toContainText("is hidden");
  await expect(page.getByRole("main")).not.toContainText("secret sum");
  for (const name of ["Pause", "Skip message"]) {
    await expect(button(page, name)).toBeDisabled();
    await expect(button(page, name)).toHaveAttribute("title", "Requires the manage permission");
  }
  await screenshot(page, "stuck-hidden", true);
  await Promise.all([worker.close(), running]);
});

test("an empty list says that permissions may hide its entries", async ({ page }) => {
  await page.goto(`${cluster.urls[0]}/console/`);
  await signIn(page, (await createToken("guest", Permission.PUBLISH, "other")).secret);
  const lists = {
    Topics: "topics",
    Subscriptions: "subscriptions",
    Groups: "consumer groups",
    "Dead letters": "dead-letter topics",
  };
  for (const [name, items] of Object.entries(lists)) {
    await page.getByRole("link", { name }).click();
    await expect(page.getByRole("heading", { name: `No visible ${items}` })).toBeVisible();
  }
});

test("a group's page shows its diagnosis as text", async ({ page }) => {
  const diagnosis = { cause: DiagnosisCause.STUCK, alarm: true, summary: "<i>a</i> is stuck.", advice: "Restart it." };
  const response = create(GetGroupResponseSchema, {
    group: { state: "Stable", diagnosis },
    members: [{ id: "m", spare: true }],
  });
  const body = Buffer.from(toBinary(GetGroupResponseSchema, response));
  await page.route("**/GetGroup", (route) => route.fulfill({ contentType: "application/proto", body }));
  await page.goto(`${cluster.urls[0]}/console/groups?name=team`);
  await signIn(page, adminToken);
  await expect(page.getByRole("alert")).toHaveText("Stuck. <i>a</i> is stuck.Restart it.");
  await expect(page.locator(".good")).toHaveCount(0);
  await expect(rows(page)).toContainText(["spare"]);
});

test("deleting a group needs a rule for groups", async ({ page }) => {
  // This cluster has no Kafka listener with which to create a group.
  const body = Buffer.from(
    toBinary(GetGroupResponseSchema, create(GetGroupResponseSchema, { group: { state: "Empty" } })),
  );
  await page.route("**/GetGroup", (route) => route.fulfill({ contentType: "application/proto", body }));
  await admin.auth.grantPermission({ rule: { principal: "lead", permission: Permission.MANAGE, resource: "g*" } });
  await page.goto(`${cluster.urls[0]}/console/groups?name=team/a`);
  await signIn(page, (await createToken("lead", Permission.MANAGE, "group:team")).secret);
  await expect(button(page, "Delete")).toBeDisabled();
  await page.goto(`${cluster.urls[0]}/console/groups?name=team`);
  await expect(button(page, "Delete")).toBeEnabled();
});

test("a denied redrive names the original topic", async ({ page }) => {
  await admin.admin.createTopic({ name: "failed", replicas: 1 });
  await admin.admin.createTopic({ name: "salaries", replicas: 1 });
  await admin.admin.createSubscription({
    topic: "salaries",
    name: "s",
    maxDeliveryAttempts: 1,
    deadLetterTopic: "failed",
  });
  const attributes = { "tapedeck.dead-letter.topic": "salaries" };
  await (await admin.producer("failed")).publish({ payload: "bonus", attributes });
  await admin.auth.grantPermission({ rule: { principal: "ops", permission: Permission.CONSUME, resource: "*" } });
  await page.goto(`${cluster.urls[0]}/console/dead-letters/failed`);
  await signIn(page, (await createToken("ops", Permission.CONSUME, "failed")).secret);
  await button(page, "Redrive all").click();
  await button(page, "Redrive").click();
  await expect(page.getByRole("alert")).toContainText('publish to "salaries"');
  expect(await admin.redrives.getRedriveState({ topic: "failed" })).toMatchObject({ waiting: 1n });
});

test("a redrive skips a message with a forged origin", async ({ page }) => {
  await admin.admin.createTopic({ name: "team.dead", replicas: 1 });
  await admin.admin.createTopic({ name: "bonuses", replicas: 1 });
  const attributes = { "tapedeck.dead-letter.topic": "bonuses" };
  await (await admin.producer("team.dead")).publish({ payload: "bonus", attributes });
  await page.goto(`${cluster.urls[0]}/console/dead-letters/team.dead`);
  await signIn(page, (await createToken("root", Permission.ADMIN, "")).secret);
  await button(page, "Redrive all").click();
  await button(page, "Redrive").click();
  await expect(page.getByText('"bonuses" has no subscription that sends dead letters here')).toBeVisible();
  expect((await admin.fetch("bonuses", { partition: 0, offset: 0n })).messages).toEqual([]);
});

import { expect, type Page } from "@playwright/test";
import { Client } from "../../client/src/index.js";
import { Cluster } from "../../testing/cluster.js";
import { button, fillDialog, rows, screenshot, test } from "./fixtures.js";

let cluster: Cluster;
let client: Client;

test.beforeAll(async () => {
  cluster = new Cluster();
  await cluster.start(1);
  client = new Client({ servers: cluster.urls });
});
test.afterAll(() => cluster.stop());

const open = (page: Page, path: string) => page.goto(`${cluster.urls[0]}/console${path}`);
const createTopic = (name: string) => client.admin.createTopic({ name, replicas: 1 });

test("creating what exists is an error, which is in view on a small screen", async ({ page }) => {
  await page.setViewportSize({ width: 1366, height: 657 });
  await createTopic("twice");
  await client.admin.createSubscription({ topic: "twice", name: "s" });
  for (const [kind, fields] of Object.entries({
    topic: { Name: "twice" },
    subscription: { Topic: "twice", Name: "s" },
  })) {
    await open(page, `/${kind}s`);
    await fillDialog(page, `Create ${kind}`, fields);
    await page.keyboard.press("Enter");
    await expect(page.getByRole("alert")).toContainText("already exists");
    await expect(page.getByRole("alert")).toBeInViewport({ ratio: 1 });
    await expect(button(page, "Create")).toBeInViewport({ ratio: 1 });
  }
  await screenshot(page, "dialog-error");

  await page.getByLabel("Name", { exact: true }).fill("other");
  await page.keyboard.press("Enter");
  await expect(page.getByRole("heading", { name: "twice/other" })).toBeFocused();
});

test("a double click publishes once, and attributes lose the spaces around them", async ({ page }) => {
  await createTopic("once");
  await open(page, "/topics/once");
  await fillDialog(page, "Publish", { Payload: "a", Attributes: " tier = gold card " });
  await button(page, "Publish").evaluate((submit: HTMLElement) => {
    submit.click();
    submit.click();
  });
  await expect(page.getByRole("status")).toContainText("at offset 0");
  await fillDialog(page, "Publish", { Payload: "b" });
  await button(page, "Publish").click();
  await expect(page.getByRole("dialog")).toHaveCount(0);
  const { messages } = await client.fetch("once", { partition: 0, offset: 0n });
  expect(messages.map(({ attributes }) => attributes)).toEqual([{ tier: "gold card" }, {}]);
});

test("Back returns to the results of a search", async ({ page }) => {
  await createTopic("found");
  await (await client.producer("found")).publish({ payload: "needle", attributes: { tier: "gold" } });
  await open(page, "/topics/found/search");
  await page.getByLabel("Has attribute").fill("tier = gold");
  await button(page, "Search").click();
  await rows(page).click();
  await expect(page.getByRole("dialog")).toContainText("needle");
  await page.goBack();
  await expect(page.getByRole("dialog")).toHaveCount(0);
  await expect(rows(page)).toContainText(["needle"]);
  await page.getByRole("link", { name: "Cluster" }).click();
  await page.goBack();
  await expect(rows(page)).toContainText(["needle"]);
});

test("Dismiss closes the drawer, which then shows the letter as dismissed", async ({ page }) => {
  for (const name of ["work", "work.dead"]) await createTopic(name);
  await client.admin.createSubscription({
    topic: "work",
    name: "s",
    maxDeliveryAttempts: 1,
    deadLetterTopic: "work.dead",
  });
  await (await client.producer("work")).publish({ payload: "bad" });
  await client.skip("work/s", { partition: 0, offset: 0n });
  await open(page, "/dead-letters/work.dead");
  await rows(page).getByRole("button").click();
  await expect(page.getByRole("dialog")).toContainText("Waiting");
  await button(page, "Dismiss").click();
  await button(page, "Dismiss").click();
  await expect(page.getByRole("dialog")).toHaveCount(0);
  await expect(rows(page).getByRole("button")).toBeFocused();
  await rows(page).getByRole("button").click();
  await expect(page.getByRole("dialog")).toContainText("Dismissed");
});

import { expect } from "@playwright/test";
import kafkajs, { type Consumer } from "kafkajs";
import { Client } from "../../client/src/index.js";
import { Cluster, freeAddresses, range } from "../../testing/cluster.js";
import { button, expectBothWidths, fillDialog, rows, stat, test } from "./fixtures.js";

let cluster: Cluster;
let brokers: string[];
const consumers: Consumer[] = [];

test.beforeAll(async () => {
  cluster = new Cluster();
  brokers = await freeAddresses(3);
  await cluster.start(3, (id) => [`--kafka-listen=${brokers[Number(id[1]) - 1]}`]);
});
test.afterAll(async () => {
  await Promise.allSettled(consumers.map((consumer) => consumer.disconnect()));
  await cluster.stop();
});

/** Joins a group as its only member, and commits one offset for each partition of the topic orders. */
async function join(groupId: string, offsets: number[]): Promise<Consumer> {
  const kafka = new kafkajs.Kafka({ brokers, clientId: "worker", logLevel: kafkajs.logLevel.NOTHING });
  const consumer = kafka.consumer({ groupId, maxWaitTimeInMs: 200 });
  consumers.push(consumer);
  await consumer.subscribe({ topic: "orders" });
  await consumer.run({ autoCommit: false, eachMessage: async () => {} });
  await consumer.commitOffsets(
    offsets.map((offset, partition) => ({ topic: "orders", partition, offset: `${offset}` })),
  );
  return consumer;
}

test("consumer groups: sort, inspect, delete, and see an unavailable partition", async ({ page }) => {
  const client = new Client({ servers: cluster.urls });
  await client.admin.createTopic({ name: "orders", partitions: 3, replicas: 1 });
  await page.goto(`${cluster.urls[0]}/console/groups`);
  await expect(page.getByText("No consumer groups yet")).toBeVisible();

  const producer = await client.producer("orders");
  await Promise.all(range(30).map((id) => producer.publish({ partition: id % 3, json: { id } })));
  const [billing, odd] = ["billing", "x/../<b>100%41</b> & more?"];
  const [running, stopped] = await Promise.all([join(billing, [10, 4]), join(odd, [1, 2, 3])]);
  await stopped.disconnect();

  await page.reload();
  await expect(rows(page).first().getByRole("cell")).toHaveText(["Stable", /./, "RoundRobinAssigner", "1", "6"]);
  await expect(rows(page).last().getByRole("cell")).toHaveText(["Empty", /./, /./, "0", "24"]);
  for (const [order, names] of Object.entries({
    Lag: [odd, billing],
    Members: [billing, odd],
    State: [odd, billing],
  })) {
    await button(page, order).click();
    await expect(rows(page).getByRole("rowheader")).toHaveText(names);
  }
  await expectBothWidths(page, "groups");

  await page.getByRole("link", { name: billing }).click();
  const rowsOf = (name: string) => page.getByRole("region", { name }).locator("tbody tr");
  const partitions = rowsOf("Partitions");
  await expect(stat(page, "Lag")).toHaveText("≥ 6"); // partition 2 has no committed offset
  await expect(rowsOf("Members").getByRole("cell")).toHaveText(["worker", /127\.0\.0\.1/, "3", "≥ 6"]);
  const member = (await rowsOf("Members").getByRole("rowheader").textContent())!.trim();
  await expect(partitions.nth(1).getByRole("cell")).toHaveText(["6", "4", "10", member]);
  await expect(partitions.nth(2).getByRole("cell")).toHaveText(["Unknown", "None", "10", member]);
  await button(page, "Lag").click();
  await expect(partitions.first()).toContainText("orders/1");
  await expectBothWidths(page, "group");
  await fillDialog(page, "Delete", { [`Type ${billing} to confirm`]: billing });
  await button(page, "Delete permanently").click();
  await expect(page.getByRole("alert")).toContainText("member");
  await page.keyboard.press("Escape");
  await partitions.first().getByRole("link", { name: "4", exact: true }).click();
  await expect(rows(page).first().locator(".number")).toContainText([/^1$/, /^4$/]);
  await running.disconnect();
  await page.goBack();
  await fillDialog(page, "Delete", { [`Type ${billing} to confirm`]: billing });
  await button(page, "Delete permanently").click();
  await expect(rows(page).getByRole("rowheader")).toHaveText([odd]);

  await page.getByRole("link", { name: odd }).click();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText(odd);
  await expect(page.getByRole("note")).toContainText("24 messages");
  await button(page, "Reset offsets").click();
  await expect(stat(page, "Read again")).toHaveText("6");
  await expectBothWidths(page, "group-reset");
  await button(page, "End").click();
  await expect(button(page, "Skip messages")).toBeDisabled();
  await button(page, "Time").click();
  await expect(stat(page, "Read again")).toHaveText("6");
  await button(page, "Reset").click();
  await expect(stat(page, "Lag")).toHaveText("30");

  const attributes = {
    a: "1",
    "tapedeck.kafka": "parts:2",
    "tapedeck.kafka.1": "attr:YQ,bytes:YQ:_",
    "tapedeck.kafka.2": "more:w,null:Yw",
  };
  await producer.publish({ partition: 0, json: {}, attributes });
  await page.goto(`${cluster.urls[0]}/console/topics/orders/messages?message=0-10`);
  const headers = page.getByRole("dialog").getByRole("cell");
  await expect(headers).toHaveText(["a", "1", "a", /binary.*ff/i, "c", "Null"]);
  await page.goto(`${cluster.urls[0]}/console/topics/orders/groups`);
  await page.getByRole("link", { name: odd }).click();

  const topic = await client.admin.getTopic({ topic: "orders" });
  await cluster.kill(topic.partitions.findLast((p) => p.leader !== "n1")!.leader);
  await expect(page.getByText(/\d partitions? unavailable/)).toBeVisible();
  await expect(partitions.first()).toContainText("Unavailable");
  await expect(stat(page, "Lag")).toHaveText(/≥|Unknown/);
  await expectBothWidths(page, "group-outage");
});

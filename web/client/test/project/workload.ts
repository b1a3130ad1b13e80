// Runs in an empty project that has only the packed client. It asks its parent process to kill nodes.

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { Client, type Published } from "@tapedeck/client";
import { GroupKind, Mode } from "@tapedeck/client/api";
import { operations, recorder } from "./history.js";

const total = Number(process.env.MESSAGES ?? 100_000);
const [topic, partitions, keys, kills] = ["orders", 6, 1000, 4];
const subscriptions = ["orders/ordered", "orders/shared"];
let clients = 0;

function connect() {
  const servers = process.argv.slice(2);
  servers.push(...servers.splice(0, clients % servers.length)); // each node has clients when it is killed
  return new Client({ servers, interceptors: [recorder(++clients)] });
}

const client = connect();
await client.admin.createTopic({ name: topic, partitions });
await client.admin.createSubscription({ topic, name: "ordered" });
await client.admin.createSubscription({ topic, name: "shared", mode: Mode.SHARED, keyOrdered: true });

/** Kills and restarts the nodes in turn, skipping those that lead no partition. */
let lastKilled = "";
async function killLeader() {
  const { groups } = await client.admin.getCluster({});
  const leaders = groups.flatMap(({ kind, leader }) => (kind === GroupKind.PARTITION && leader) || []).sort();
  lastKilled = leaders.find((leader) => leader > lastKilled) ?? leaders[0];
  process.send!(lastKilled);
  await once(process, "message");
}

async function publish() {
  const producer = await client.producer(topic, { maxPendingMessages: 1000 });
  const results: Promise<Published>[] = [];
  let restarted;
  for (let id = 1; id <= total; id++) {
    if (id % (total / kills) === 5000) {
      await restarted;
      restarted = killLeader();
    }
    await producer.ready();
    results.push(producer.publish({ key: `key-${id % keys}`, json: id }));
  }
  await restarted;
  return Promise.all(results);
}

/** Checks what the handlers see, which the history of requests cannot show. */
async function consume(subscription: string) {
  const seen = new Set<number>();
  const unordered: number[] = [];
  let handled = 0;
  const members = [connect(), connect()].map((client) => client.subscribe(subscription));
  await new Promise((resolve, reject) => {
    for (const member of members) {
      member
        .run((message) => {
          const id = message.json<number>();
          if (id > keys && !seen.has(id - keys)) unordered.push(id);
          handled++;
          if (seen.add(id).size === total) resolve(null);
        })
        .catch(reject);
    }
  });
  let state;
  do state = await client.admin.getSubscription({ subscription });
  while (state.lag > 0n || state.partitions.some(({ error }) => error));
  await Promise.all(members.map((member) => member.close()));
  assert.deepEqual(unordered, []);
  console.log(`${subscription}: ${seen.size} messages, ${handled - seen.size} handled again`);
  return {
    cursors: {
      subscription,
      partitions: state.partitions.map(({ partition, cursor }) => ({ partition, offset: cursor })),
    },
  };
}

const [published, ...cursors] = await Promise.all([publish(), ...subscriptions.map(consume)]);

const logs = [];
for (let partition = 0; partition < partitions; partition++) {
  for (let offset = 0n, end = 1n; offset < end;) {
    const result = await client.fetch(topic, { partition, offset });
    const messages = result.messages.map((message) => ({ offset: message.offset, payload: message.json<number>() }));
    assert(
      messages.every(
        ({ offset, payload }) =>
          published[payload - 1].offset === offset && published[payload - 1].partition === partition,
      ),
    );
    [offset, end] = [result.nextOffset, result.highWatermark];
    logs.push({ log: { topic, partition, log_start: result.logStart, high_watermark: end, messages } });
  }
}
assert.equal(logs.flatMap(({ log }) => log.messages).length, total);

const failed = operations.filter((operation) => "publish" in operation && operation.outcome !== "ok").length;
assert(failed > 0, "no kill interrupted a publish");
console.log(
  `${failed} failed publish attempts, ${published.filter(({ duplicate }) => duplicate).length} messages deduplicated`,
);
const lines = [...operations.sort((a, b) => a.call - b.call), ...logs, ...cursors, { drained: true }];
writeFileSync(
  "history.jsonl",
  lines
    .map((line) => JSON.stringify(line, (_, value) => (typeof value === "bigint" ? Number(value) : value)) + "\n")
    .join(""),
);
process.disconnect!();

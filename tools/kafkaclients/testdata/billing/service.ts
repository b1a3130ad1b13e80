// Charges each payment once. The argument early-commit or not-idempotent plants that bug.
import { appendFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { type EachBatchPayload, Kafka } from "kafkajs";

function environment(name: string): string {
  const value = process.env[name];
  if (value === undefined) {
    throw new Error(`${name} is not set`);
  }
  return value;
}

// The file stands in for a database. It has one line per charge.
const charges = join(environment("TAPEDECK_SIM_DIR"), "charges.txt");

async function charge(payment: string, idempotent: boolean): Promise<void> {
  await sleep(50); // the bank's response time
  // The calls are synchronous, so that no other charge runs between the check and the write.
  if (idempotent && readFileSync(charges, "utf8").split("\n").includes(payment)) {
    return;
  }
  appendFileSync(charges, `${payment}\n`);
}

async function main(bug: string): Promise<void> {
  if (!["none", "early-commit", "not-idempotent"].includes(bug)) {
    throw new Error(`unknown bug ${bug}`);
  }
  appendFileSync(charges, "");
  const kafka = new Kafka({ brokers: environment("KAFKA_BOOTSTRAP_SERVERS").split(",") });
  const consumer = kafka.consumer({
    groupId: "billing",
    // After each crash, the group waits this long for the dead member.
    sessionTimeout: 6000,
    heartbeatInterval: 1000,
    maxWaitTimeInMs: 1000, // KafkaJS sends no heartbeat during a fetch
  });
  // KafkaJS restarts the consumer only after some errors. After the others, the process must start again.
  consumer.on(consumer.events.CRASH, ({ payload }) => {
    if (!payload.restart) {
      process.exit(1);
    }
  });
  await consumer.connect();
  await consumer.subscribe({ topic: "payments", fromBeginning: true });
  await consumer.run({
    autoCommit: false,
    // If the function throws, for example because a commit has failed, the batch is delivered again.
    eachBatch: async (payload: EachBatchPayload): Promise<void> => {
      const { batch } = payload;
      const next = [{ topic: batch.topic, partition: batch.partition, offset: `${BigInt(batch.lastOffset()) + 1n}` }];
      if (bug === "early-commit") {
        await consumer.commitOffsets(next);
      }
      for (const message of batch.messages) {
        await charge(message.value?.toString() ?? "", bug !== "not-idempotent");
        await payload.heartbeat();
      }
      if (bug !== "early-commit") {
        await consumer.commitOffsets(next);
      }
    },
  });
}

await main(process.argv[2] ?? "none");

// Creates a topic and produces with KafkaJS, whose consumer needs a group. BROKERS names the cluster.
const assert = require("node:assert");
const { CompressionTypes, Kafka, logLevel } = require("kafkajs");

async function main() {
  const topic = "KafkaJS";
  const kafka = new Kafka({ brokers: process.env.BROKERS.split(","), logLevel: logLevel.ERROR });
  const admin = kafka.admin();
  await admin.connect();
  assert(await admin.createTopics({ topics: [{ topic }] }));
  for (const [idempotent, compression] of [
    [false, CompressionTypes.None],
    [true, CompressionTypes.GZIP],
  ]) {
    const producer = kafka.producer({ idempotent });
    await producer.connect();
    await producer.send({ topic, compression, messages: [{ value: "a" }, { key: "k", value: "b" }] });
    await producer.disconnect();
  }
  assert.deepEqual(await admin.fetchTopicOffsets(topic), [{ partition: 0, offset: "4", high: "4", low: "0" }]);
  await admin.disconnect();
}

main();

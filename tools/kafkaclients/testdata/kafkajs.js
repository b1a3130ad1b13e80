// Creates a topic, produces and consumes in a group with KafkaJS. BROKERS names the cluster.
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

  const consumer = kafka.consumer({ groupId: "g" });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  const received = [];
  await new Promise((resolve, reject) => {
    const eachMessage = async ({ message }) => received.push(`${message.key}=${message.value}`) === 4 && resolve();
    consumer.run({ eachMessage }).catch(reject);
  });
  assert.deepEqual(received, ["null=a", "k=b", "null=a", "k=b"]);
  const [group] = (await admin.describeGroups(["g"])).groups;
  assert.deepEqual([group.state, group.members.length], ["Stable", 1]);
  await consumer.disconnect();
  const [{ partitions }] = await admin.fetchOffsets({ groupId: "g", topics: [topic] });
  assert.equal(partitions[0].offset, "4");
  await admin.deleteGroups(["g"]);

  const transactional = kafka.producer({ transactionalId: "t" });
  await transactional.connect();
  await assert.rejects(transactional.transaction(), /Failed to find group coordinator/);
  await transactional.disconnect();
  await admin.disconnect();
}

main();

// The matrix's driver for KafkaJS. ../../matrix/main.go describes the roles and the output.
const { readFileSync, writeSync } = require("node:fs");
const { createInterface } = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { Kafka, logLevel, Partitioners } = require("kafkajs");

const prefix = process.env.MATRIX_PREFIX ?? "";
const intervalMs = Number(process.env.MATRIX_INTERVAL_MS ?? 100);
const token = process.env.MATRIX_TOKEN;
const useWorkarounds = process.env.MATRIX_WORKAROUNDS !== "off";
const topic = prefix + "matrix";
const archive = "archive";
const producerSettings = { default: {}, idempotent: { idempotent: true }, serial: { maxInFlightRequests: 1 } };
let inputEnded = false;

function say(...words) {
  writeSync(1, words.join(" ").replaceAll("\n", " ") + "\n");
}

function newKafka(role) {
  return new Kafka({
    brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(","),
    logLevel: logLevel.ERROR,
    logCreator: () => (entry) => console.error(role, entry.log.message, entry.log.error ?? ""),
    ...(role === "serial" ? { requestTimeout: 3000 } : {}),
    ...(token
      ? {
          ssl: { ca: readFileSync(process.env.MATRIX_CA) },
          sasl: { mechanism: "plain", username: "matrix", password: token },
        }
      : {}),
  });
}

async function connectProducer(role) {
  for (;;) {
    const producer = newKafka(role).producer({
      createPartitioner: Partitioners.DefaultPartitioner,
      ...producerSettings[role],
    });
    try {
      await producer.connect();
      return producer;
    } catch (error) {
      console.error(role, "has started during a fault:", String(error));
      await sleep(500);
    }
  }
}

// KafkaJS does not batch or queue, so an application that needs order awaits each send.
async function produce(role) {
  let producer = await connectProducer(role);
  let number = 0;
  for (; !inputEnded; number++) {
    try {
      const [result] = await producer.send({ topic, messages: [{ value: `${role} ${number}`, partition: number % 3 }] });
      say("acked", role, number, result.baseOffset);
    } catch (error) {
      say("failed", role, number, error);
      // KafkaJS gives the next record the sequence number of the failed one. If that was stored, the next is dropped.
      if (useWorkarounds && role === "idempotent") {
        await producer.disconnect();
        producer = await connectProducer(role);
      }
    }
    await sleep(intervalMs);
  }
  say("flushed", role, number);
}

// KafkaJS has no static membership.
async function consume(role) {
  const group = role === "member" ? "dynamic" : role;
  const consumer = newKafka(role).consumer({
    groupId: prefix + group,
    ...(role === "static" ? { sessionTimeout: 10000 } : {}),
  });
  consumer.on(consumer.events.CRASH, ({ payload }) => {
    if (payload.restart) return;
    // KafkaJS does not restart if all brokers reset its connections. tapedeck-sim exec does that during a power loss
    // or a client partition, where real machines would refuse them or stay silent.
    if (useWorkarounds && /^Failed to find group coordinator/.test(payload.error.message)) {
      sleep(500).then(() => consume(role));
    } else {
      say("fatal", role, payload.error);
    }
  });
  for (;;) {
    try {
      await consumer.connect();
      await consumer.subscribe({ topics: role === archive ? [archive, topic] : [topic] });
      break;
    } catch (error) {
      console.error(role, "has started during a fault:", String(error));
      await sleep(500);
    }
  }
  await consumer.run({
    eachMessage: async ({ topic, partition, message }) =>
      say(topic === archive ? "archived" : "read", group, partition, message.offset, message.value),
  });
}

function start(role) {
  (role in producerSettings ? produce : consume)(role).catch((error) => say("fatal", role, error));
}

process.env.MATRIX_ROLES.split(",").forEach(start);
createInterface({ input: process.stdin })
  .on("line", start)
  .on("close", () => (inputEnded = true));

import { AckPolicy, jetstream, jetstreamManager } from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";
import kafkajs from "kafkajs";
// By path, so that a copy of this folder in an older release gets that release's client.
import { Client } from "../../client/src/index.js";

export interface Target {
  /** Hosts with ports. */
  servers: string[];
  topic: string;
}

export interface Message {
  key: string;
  payload: Buffer;
}

interface BenchClient {
  /** Returns a function that resolves once its messages are acknowledged. */
  publisher(target: Target): Promise<(messages: Message[]) => Promise<unknown>>;
  /** Reads the topic from its start until the handler returns true, and waits for the last ack. */
  consume(target: Target, handle: (payload: Uint8Array) => boolean): Promise<void>;
}

const newTapedeck = (servers: string[]): Client => new Client({ servers: servers.map((host) => `http://${host}`) });
const newKafka = (brokers: string[]): kafkajs.Kafka =>
  new kafkajs.Kafka({ brokers, logLevel: kafkajs.logLevel.NOTHING });

const tapedeck: BenchClient = {
  async publisher({ servers, topic }) {
    const producer = await newTapedeck(servers).producer(topic);
    return (messages) => Promise.all(messages.map((message) => producer.publish(message)));
  },
  async consume({ servers, topic }, handle) {
    const client = newTapedeck(servers);
    await client.admin.createSubscription({ topic, name: "node" });
    const subscriber = client.subscribe(`${topic}/node`);
    await subscriber.run((message) => {
      if (handle(message.payload)) void subscriber.close();
      return Promise.resolve();
    });
    const { lag } = await client.admin.getSubscription({ subscription: `${topic}/node` });
    if (lag !== 0n) throw new Error(`${lag} messages have no ack`);
  },
};

const kafka: BenchClient = {
  async publisher({ servers, topic }) {
    const producer = newKafka(servers).producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner });
    await producer.connect();
    return (messages) =>
      producer.send({ topic, messages: messages.map(({ key, payload }) => ({ key, value: payload })) });
  },
  async consume({ servers, topic }, handle) {
    const consumer = newKafka(servers).consumer({ groupId: topic });
    await consumer.subscribe({ topic, fromBeginning: true });
    const { promise, resolve } = Promise.withResolvers<void>();
    await consumer.run({
      eachMessage: ({ message }) => {
        // The batch's offsets are committed before it ends.
        if (handle(message.value!)) consumer.on(consumer.events.COMMIT_OFFSETS, () => resolve());
        return Promise.resolve();
      },
    });
    await promise;
  },
};

/** The topic is the name of a stream. */
const nats: BenchClient = {
  async publisher({ servers, topic }) {
    const js = jetstream(await connect({ servers }));
    return (messages) => Promise.all(messages.map(({ payload }) => js.publish(`${topic}.rest`, payload)));
  },
  async consume({ servers, topic }, handle) {
    const connection = await connect({ servers });
    const manager = await jetstreamManager(connection);
    await manager.consumers.add(topic, { durable_name: "node", ack_policy: AckPolicy.Explicit });
    const consumer = await jetstream(connection).consumers.get(topic, "node");
    for await (const message of await consumer.consume()) {
      if (handle(message.data)) {
        await message.ackAck();
        return;
      }
      message.ack();
    }
  },
};

export const clients: Record<string, BenchClient> = { tapedeck, kafka, nats };

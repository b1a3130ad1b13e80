import { durationFromMs } from "@bufbuild/protobuf/wkt";
import { Code } from "@connectrpc/connect";
import { delay, record, timestamp } from "./check.js";
import type { Connection } from "./connection.js";
import { invalid, TapedeckError } from "./errors.js";
import { encodeMessage, idsUnsupported, type OutgoingMessage } from "./message.js";
import { randomName } from "./name.js";

/** When a message is due, at most 366 days ahead. A time in the past means now. */
export type Due = { at: Date; delayMs?: never } | { delayMs: number; at?: never };

/** A message that the broker appends to its topic when it is due. */
export type ScheduledMessage = OutgoingMessage & Due;

/** The largest limit of any topic. The broker checks the topic's own. */
const maxMessageBytes = 10 << 20;
const maxIdleProducers = 256;

interface PooledProducer {
  id: bigint;
  epoch: bigint;
  /** Sequences by topic. */
  next: Map<string, bigint>;
}

function encode(scheduled: ScheduledMessage) {
  const { at, delayMs, ...message } = record("message", scheduled);
  if ((at === undefined) === (delayMs === undefined)) throw invalid("at", "set either at or delayMs");
  const { wire, requested } = encodeMessage(message, maxMessageBytes);
  return {
    message: wire,
    partition: requested,
    due:
      at === undefined
        ? { case: "delay" as const, value: durationFromMs(delay(366 * 86_400_000)("delayMs", delayMs)) }
        : { case: "dueTime" as const, value: timestamp("at", at) },
  };
}

/** Lends each call an idempotent producer, so that concurrent calls need no common sequence. */
export class Scheduler {
  readonly #connection: Connection;
  readonly #idle: PooledProducer[] = [];
  #acceptsIds = false;

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  async schedule(topic: string, scheduled: ScheduledMessage[], signal?: AbortSignal): Promise<string[]> {
    const connection = this.#connection;
    const messages = scheduled.map(encode);
    if (!this.#acceptsIds && messages.some(({ message }) => message.id)) {
      this.#acceptsIds = (await connection.admin.getTopic({ topic }, { signal })).acceptsIds;
      if (!this.#acceptsIds) throw idsUnsupported();
    }
    const pooled = this.#idle.pop() ?? (await this.#open(signal));
    const sequence = pooled.next.get(topic) ?? 0n;
    const producer = { id: pooled.id, epoch: pooled.epoch, sequence, start: true };
    const release = () => this.#idle.length < maxIdleProducers && this.#idle.push(pooled);
    try {
      const { results } = await connection.retry(
        (call) => connection.scheduleOnce.schedule({ topic, messages, producer }, call),
        { signal },
      );
      pooled.next.set(topic, sequence + BigInt(messages.length));
      release();
      return results.map(({ id }) => id);
    } catch (error) {
      const refused = error instanceof TapedeckError && !error.outcomeUnknown;
      if (refused && [Code.ResourceExhausted, Code.NotFound].includes(error.code)) release();
      throw error;
    }
  }

  async #open(signal?: AbortSignal): Promise<PooledProducer> {
    const connection = this.#connection;
    const { id, epoch } = await connection.retry(
      (call) => connection.pubsubOnce.openProducer({ name: randomName(), anonymous: true }, call),
      { signal },
    );
    return { id, epoch, next: new Map() };
  }
}

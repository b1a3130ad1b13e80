import { Code } from "@connectrpc/connect";
import type { GetTopicResponse, Message as WireMessage, PublishResult } from "./api.js";
import { Condition, within } from "./async.js";
import { integer } from "./check.js";
import { monotonicNow } from "./clock.js";
import type { Connection } from "./connection.js";
import { canceled, invalid, notSent, TapedeckError, withOutcome } from "./errors.js";
import { partitionOfBytes } from "./hash.js";
import { Identities, type Identity } from "./identity.js";
import { checkSize, encodeMessage, idsUnsupported, placementKey, type OutgoingMessage } from "./message.js";
import { signalOf, unlessEvent, type ProducerOptions } from "./options.js";
import { onAbort } from "./signal.js";

/** The position of a message that a quorum has fsynced. */
export interface Published {
  partition: number;
  offset: bigint;
  /** True if an earlier attempt, or an earlier message with the same ID, is stored there. There is only one copy. */
  duplicate: boolean;
}

interface Pending {
  /** The position among all messages of the producer, from 1. */
  number: number;
  /** The partition that the caller chose. */
  requested: number | undefined;
  wire: WireMessage;
  bytes: number;
  /** On the clock of `monotonicNow`. */
  deadline: number;
  resolve(result: Published): void;
  reject(error: TapedeckError): void;
}

/**
 * A partition has one batch in flight, which keeps its epoch and sequence over all attempts. A failed
 * batch may still be appended later, so its sequence is never reused: the next batch takes a newer epoch.
 */
interface Partition {
  number: number;
  queue: Pending[];
  /** Cancels the sender. Set while the partition has pending messages. */
  sender?: AbortController;
  identity: Identity | undefined;
  sequence: bigint;
  needsEpoch: boolean;
  /** Set after a failed attempt, so that messages without a key avoid the partition. */
  failing: boolean;
}

/** Waits for the results of the messages up to a number. */
interface Flush {
  last: number;
  remaining: number;
}

const maxRequests = 16;
const topicRefreshMs = 10_000;

/** Reports whether an error may come from another topic with the same name. */
function suggestsRecreation({ code, field, reason }: TapedeckError): boolean {
  return code === Code.NotFound || field === "partition" || reason === "SEQUENCE_UNKNOWN";
}

function recreatedError(topic: string): TapedeckError {
  return new TapedeckError(Code.NotFound, `topic "${topic}" has been deleted and created again`);
}

/** Publishes to one topic. Retries create no duplicates, and each key's messages keep the order of the calls. */
export class Producer {
  readonly #connection: Connection;
  readonly #options;
  readonly #partitions = new Map<number, Partition>();
  readonly #completed = new Condition();
  readonly #requestEnded = new Condition();
  readonly #lingering = new Condition();
  readonly #flushes = new Set<Flush>();
  #topic: GetTopicResponse;
  /** The topic that now has the name, until the requests for the old one have ended. */
  #recreated: GetTopicResponse | undefined;
  #accepted = 0;
  #refreshAt = monotonicNow() + topicRefreshMs;
  readonly #identities: Identities;
  #keylessPartition: number;
  #requests = 0;
  #pendingMessages = 0;
  #pendingBytes = 0;
  #closed = false;
  #fatal: TapedeckError | undefined;

  static async open(connection: Connection, topic: string, options: ProducerOptions): Promise<Producer> {
    const { signal } = options;
    const start = { signal, timeoutMs: connection.startTimeoutMs };
    const producer = new Producer(connection, await connection.admin.getTopic({ topic }, start), options);
    await connection.retry(() => producer.#identities.open(), start);
    producer.#stopWatching = onAbort(signal, producer.#abort);
    if (signal?.aborted) producer.#abort();
    return producer;
  }

  private constructor(connection: Connection, topic: GetTopicResponse, options: ProducerOptions) {
    this.#connection = connection;
    this.#topic = topic;
    this.#keylessPartition = Math.floor(Math.random() * topic.partitions.length);
    this.#identities = new Identities(connection, options.name, options.signal);
    this.#options = {
      lingerMs: 0,
      maxBatchMessages: 4096,
      maxBatchBytes: 512 << 10,
      maxPendingMessages: 100_000,
      maxPendingBytes: 64 << 20,
      deliveryTimeoutMs: 120_000,
      ...options,
    };
  }

  /** Queues a message and resolves once it is durable. It rejects with `THROTTLED` if the queue is full. */
  async publish(message: OutgoingMessage, ...rest: unknown[]): Promise<Published> {
    // `messages.map(publish)` passes an index.
    if (unlessEvent(rest[0])) throw invalid("options", "belong in the message");
    if (this.#fatal) throw this.#fatal;
    if (this.#closed) throw new TapedeckError(Code.FailedPrecondition, "the producer is closed");
    if (this.#full()) {
      throw new TapedeckError(
        Code.ResourceExhausted,
        `${this.#pendingMessages} messages are pending; await producer.ready() before publishing`,
        { reason: "THROTTLED" },
      );
    }
    if (monotonicNow() >= this.#refreshAt) void this.#refreshTopic();
    const { wire, bytes, requested } = encodeMessage(message, this.#maxMessageBytes());
    if (wire.id && !this.#topic.acceptsIds) throw idsUnsupported();
    const partition = this.#route(placementKey(wire), requested);
    const number = ++this.#accepted;
    const deadline = monotonicNow() + this.#options.deliveryTimeoutMs;
    const result = new Promise<Published>((resolve, reject) =>
      partition.queue.push({ number, requested, wire, bytes, deadline, resolve, reject }),
    );
    this.#pendingMessages++;
    this.#pendingBytes += bytes;
    if (!partition.sender && !this.#recreated) void this.#drain(partition);
    return result;
  }

  /** Resolves when the queue has room for another message. */
  async ready(): Promise<void> {
    while (this.#full()) await this.#completed.wait();
  }

  /**
   * Sends lingering messages, and waits until every earlier `publish` has its result. Errors are reported by
   * `publish`, not here. If the signal aborts first, it rejects and the messages stay pending.
   */
  async flush(options: { signal?: AbortSignal } = {}): Promise<void> {
    const signal = signalOf("Producer.flush", unlessEvent(options));
    const flush = { last: this.#accepted, remaining: this.#pendingMessages };
    this.#flushes.add(flush);
    this.#lingering.notify();
    while (flush.remaining > 0 && !signal?.aborted) await this.#completed.wait(signal);
    this.#flushes.delete(flush);
    if (flush.remaining > 0) throw canceled(signal, true);
  }

  /**
   * Refuses new messages and flushes the pending ones. If the signal aborts first, they and `close` reject.
   * If it has already aborted, as that of a shutdown has, they get ten seconds.
   */
  async close(options: { signal?: AbortSignal } = {}): Promise<void> {
    const given = signalOf("Producer.close", unlessEvent(options));
    const signal = given?.aborted ? AbortSignal.timeout(10_000) : given;
    this.#closed = true;
    try {
      await this.flush({ signal });
    } catch (error) {
      this.#stop(signal);
      await this.flush();
      throw error;
    } finally {
      this.#stopWatching?.();
    }
  }

  #stopWatching: (() => void) | undefined;
  readonly #abort = () => this.#stop(this.#options.signal);

  #stop(signal: AbortSignal | undefined): void {
    this.#fatal ??= canceled(signal, false);
    for (const { sender } of this.#partitions.values()) sender?.abort(signal?.reason);
  }

  #maxMessageBytes(): number {
    return this.#topic.maxMessageBytes || 1 << 20;
  }

  #full(): boolean {
    return (
      this.#pendingMessages >= this.#options.maxPendingMessages || this.#pendingBytes >= this.#options.maxPendingBytes
    );
  }

  #route(key: Uint8Array, requested: number | undefined): Partition {
    const count = this.#topic.partitions.length;
    const number = integer(
      "partition",
      requested ??
        (key.length > 0 ? partitionOfBytes(key, count, this.#topic.keyHash) : this.#keylessPartition % count),
      0,
      count - 1,
    );
    let partition = this.#partitions.get(number);
    if (!partition) {
      partition = { number, queue: [], identity: undefined, sequence: 0n, needsEpoch: true, failing: false };
      this.#partitions.set(number, partition);
    }
    if (partition.queue.length + 1 >= this.#options.maxBatchMessages) this.#moveKeylessFrom(number);
    return partition;
  }

  /** Messages without a key fill one batch at a time, and then move to the next healthy partition. */
  #moveKeylessFrom(number: number): void {
    const { partitions } = this.#topic;
    if (number !== this.#keylessPartition % partitions.length) return;
    for (let step = 1; step <= partitions.length; step++) {
      const next = (this.#keylessPartition = (number + step) % partitions.length);
      if (!this.#partitions.get(next)?.failing && !partitions[next]?.error) return;
    }
  }

  async #refreshTopic(): Promise<void> {
    this.#refreshAt = Infinity;
    const call = { signal: this.#options.signal, timeoutMs: this.#connection.attemptTimeoutMs };
    // A lasting failure also fails the publishes, which report it.
    await this.#readTopic(call).catch(() => undefined);
    this.#refreshAt = monotonicNow() + topicRefreshMs;
  }

  async #readTopic(call: { signal?: AbortSignal; timeoutMs: number }): Promise<void> {
    const { name, topicId } = this.#topic;
    const topic = await this.#connection.admin.getTopic({ topic: name }, call);
    if (this.#topic.topicId !== topicId) return; // another read was faster
    if (topic.topicId === topicId) {
      this.#topic = topic;
      return;
    }
    this.#recreated = topic;
    this.#lingering.notify();
    this.#switchTopic();
  }

  /** Moves the pending messages to the partitions of a recreated topic, once no request is in flight. */
  #switchTopic(): void {
    if (!this.#recreated) return;
    const partitions = [...this.#partitions.values()];
    if (partitions.some(({ sender }) => sender)) return;
    this.#topic = this.#recreated;
    this.#recreated = undefined;
    // The sequences begin at 0 again, which needs a new epoch.
    for (const partition of partitions) partition.needsEpoch = true;
    const messages = partitions.flatMap(({ queue }) => queue.splice(0)).sort((a, b) => a.number - b.number);
    for (const message of messages) {
      try {
        checkSize(message.bytes, this.#maxMessageBytes());
        this.#route(placementKey(message.wire), message.requested).queue.push(message);
      } catch (error) {
        message.reject(TapedeckError.from(error));
        this.#release([message]);
      }
    }
    for (const partition of this.#partitions.values()) if (partition.queue.length > 0) void this.#drain(partition);
  }

  /** Accounts for messages that have their results. */
  #release(messages: Pending[]): void {
    this.#pendingMessages -= messages.length;
    for (const message of messages) this.#pendingBytes -= message.bytes;
    for (const flush of this.#flushes) flush.remaining -= messages.filter(({ number }) => number <= flush.last).length;
    this.#completed.notify();
  }

  async #drain(partition: Partition): Promise<void> {
    const { signal } = (partition.sender = new AbortController());
    const lingers = this.#options.lingerMs > 0 && this.#flushes.size === 0 && !this.#fatal;
    await (lingers ? this.#lingering.wait(signal, this.#options.lingerMs) : Promise.resolve());
    while (partition.queue.length > 0 && !this.#recreated) {
      const batch = this.#takeBatch(partition.queue);
      this.#moveKeylessFrom(partition.number);
      try {
        const results = await this.#deliver(partition, batch, signal);
        partition.sequence += BigInt(batch.length);
        results.forEach(({ partition, offset, duplicate }, i) => batch[i]!.resolve({ partition, offset, duplicate }));
      } catch (cause) {
        const error = TapedeckError.from(cause);
        partition.needsEpoch = true;
        if (error.reason === "FENCED") this.#fatal ??= this.#identities.fenced();
        if (error.field === "producer.id") this.#identities.refused(partition.identity);
        const movesToNewTopic = this.#recreated && error.code === Code.NotFound && !error.outcomeUnknown;
        if (movesToNewTopic) partition.queue.unshift(...batch.splice(0));
        for (const message of batch) message.reject(error);
      }
      partition.failing = false;
      this.#release(batch);
    }
    partition.sender = undefined;
    this.#switchTopic();
  }

  #takeBatch(queue: Pending[]): Pending[] {
    const { maxBatchMessages, maxBatchBytes, deliveryTimeoutMs } = this.#options;
    // A batch times out with its oldest message, so it must not contain much newer ones.
    const latestDeadline = queue[0]!.deadline + deliveryTimeoutMs / 10;
    let bytes = 0;
    const end = queue.findIndex(
      (message, i) =>
        (bytes += message.bytes) > maxBatchBytes || i === maxBatchMessages || message.deadline > latestDeadline,
    );
    return queue.splice(0, end < 0 ? queue.length : Math.max(1, end));
  }

  #deliver(partition: Partition, batch: Pending[], signal: AbortSignal): Promise<PublishResult[]> {
    if (this.#fatal) throw this.#fatal;
    const timeoutMs = batch[0]!.deadline - monotonicNow();
    if (timeoutMs <= 0) {
      throw new TapedeckError(Code.DeadlineExceeded, `not sent within ${this.#options.deliveryTimeoutMs} ms`, {
        reason: "NOT_SENT",
      });
    }
    const { name, topicId, keyHash } = this.#topic;
    const messages = batch.map(({ wire }) => wire);
    const request = { topic: name, topicId, keyHash, partition: partition.number, messages };
    let start = false;
    // Only the new ID of a forgotten name can be fenced. A batch keeps its ID over all attempts.
    if (partition.identity?.id !== this.#identities.newest.id) partition.needsEpoch = true;
    return this.#connection.retry(
      async (call, mayBeAppended) => {
        if (this.#recreated) throw recreatedError(name);
        if (partition.needsEpoch) {
          const giveUp = () => notSent(signal, "the producer could not be opened in time");
          const identity = await within(this.#identities.newerThan(partition.identity), call, giveUp);
          Object.assign(partition, { identity, sequence: 0n, needsEpoch: false });
        }
        while (this.#requests >= maxRequests) await this.#requestEnded.wait();
        this.#requests++;
        try {
          const producer = { ...partition.identity, sequence: partition.sequence, start };
          const { results } = await this.#connection.pubsubOnce.publish({ ...request, producer }, call);
          if (results.length !== batch.length)
            throw new TapedeckError(Code.Internal, "the response has the wrong number of results");
          if (results[0]?.error) throw TapedeckError.fromStatus(results[0].error);
          return results;
        } catch (cause) {
          partition.failing = true;
          if (suggestsRecreation(TapedeckError.from(cause))) await this.#checkTopic(call);
          // The partition has forgotten this producer. Starting here is safe unless an attempt may have been appended.
          if (TapedeckError.from(cause).reason !== "SEQUENCE_UNKNOWN" || mayBeAppended) throw cause;
          start = true;
          throw new TapedeckError(Code.Unavailable, "the partition has forgotten this producer", {
            outcomeUnknown: false,
            cause,
          });
        } finally {
          this.#requests--;
          this.#requestEnded.notify();
        }
      },
      { signal, timeoutMs, outlastsLimits: true },
    );
  }

  /** Throws unless the name still belongs to the topic that the producer knows. */
  async #checkTopic(call: { signal?: AbortSignal; timeoutMs: number }): Promise<void> {
    try {
      await this.#readTopic(call);
    } catch (cause) {
      throw withOutcome(TapedeckError.from(cause), false, cause);
    }
    if (this.#recreated) throw recreatedError(this.#topic.name);
  }
}

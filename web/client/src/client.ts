import { durationFromMs } from "@bufbuild/protobuf/wkt";
import { createClient, type Client as ServiceClient } from "@connectrpc/connect";
import {
  AuthService,
  ClusterService,
  DeliveryService,
  PubSubService,
  GroupOffsetService,
  GroupService,
  RedriveService,
  ScheduleService,
  type AdminService,
  type PauseSubscriptionResponse,
  type ResumeSubscriptionResponse,
  type SeekResponse,
  type SkipMessageResponse,
} from "./api.js";
import { amount, delay, flag, integer, offset, options, position, settings, signal, timestamp } from "./check.js";
import { Connection } from "./connection.js";
import { TapedeckError } from "./errors.js";
import { Message } from "./message.js";
import {
  clientOptions,
  producerOptions,
  signalOf,
  type ClientOptions,
  type ProducerOptions,
  type SubscriberOptions,
  type TailOptions,
} from "./options.js";
import { dismiss, type DismissOptions } from "./dismiss.js";
import { Producer } from "./producer.js";
import { redrive, type RedriveOptions, type RedriveResult } from "./redrive.js";
import { Scheduler, type ScheduledMessage } from "./schedule.js";
import { seek, type SeekOptions, type SeekTarget } from "./seek.js";
import { Subscriber } from "./subscriber.js";
import { Tail } from "./tail.js";

export interface FetchOptions {
  partition: number;
  offset: bigint;
  maxMessages?: number;
  /** Default: 1 MiB. A single message may exceed it. */
  maxBytes?: number;
  /** How long to wait for the first message, at most 60,000. Default: 0. */
  waitMs?: number;
  /** Also returns the dead letters that were redriven to only one subscription. */
  privateCopies?: boolean;
  signal?: AbortSignal;
}

export interface FetchResult {
  messages: Message[];
  nextOffset: bigint;
  logStart: bigint;
  highWatermark: bigint;
}

export interface PauseOptions {
  /** Resumes after this time, at most 30 days. Default: the pause lasts until `resume`. */
  durationMs?: number;
  signal?: AbortSignal;
}

export interface SkipOptions {
  /** Acknowledges the message without a dead letter. Required if the subscription has no dead-letter topic. */
  discard?: boolean;
  /**
   * Also skips the partition's later messages up to and including this offset, at most 10,000. Those that are already
   * acknowledged are passed over.
   */
  through?: bigint;
  signal?: AbortSignal;
}

const fetchOptions = settings<FetchOptions>("fetch", {
  partition: integer,
  offset,
  maxMessages: amount(0),
  maxBytes: amount(0),
  waitMs: delay(60_000),
  privateCopies: flag,
  signal,
});
const pauseOptions = options<PauseOptions>("pause", { durationMs: amount(1, 30 * 86_400_000), signal });
const skipOptions = options<SkipOptions>("skip", { discard: flag, through: offset, signal });

/** A client of one cluster. It needs no closing, but its producers and subscribers do. */
export class Client {
  readonly admin: ServiceClient<typeof AdminService>;
  readonly auth: ServiceClient<typeof AuthService>;
  readonly cluster: ServiceClient<typeof ClusterService>;
  /** The RPCs that producers and subscribers are built on. */
  readonly pubsub: ServiceClient<typeof PubSubService>;
  /** The RPCs that list and cancel scheduled messages. */
  readonly scheduled: ServiceClient<typeof ScheduleService>;
  readonly redrives: ServiceClient<typeof RedriveService>;
  /** The RPCs that show and delete Kafka consumer groups. */
  readonly groups: ServiceClient<typeof GroupService>;
  /** The RPC that moves the offsets of a Kafka consumer group. */
  readonly groupOffsets: ServiceClient<typeof GroupOffsetService>;
  readonly #delivery: ServiceClient<typeof DeliveryService>;
  readonly #connection: Connection;
  readonly #scheduler: Scheduler;

  constructor(options: ClientOptions) {
    this.#connection = new Connection(clientOptions(options));
    this.admin = this.#connection.admin;
    this.auth = createClient(AuthService, this.#connection.retrying);
    this.cluster = createClient(ClusterService, this.#connection.retrying);
    this.pubsub = createClient(PubSubService, this.#connection.retrying);
    this.scheduled = createClient(ScheduleService, this.#connection.retrying);
    this.redrives = createClient(RedriveService, this.#connection.retrying);
    this.groups = createClient(GroupService, this.#connection.retrying);
    this.groupOffsets = createClient(GroupOffsetService, this.#connection.retrying);
    this.#delivery = createClient(DeliveryService, this.#connection.retrying);
    this.#scheduler = new Scheduler(this.#connection);
  }

  /** Opens a batching, idempotent producer for an existing topic. */
  async producer(topic: string, options: ProducerOptions = {}): Promise<Producer> {
    return Producer.open(this.#connection, topic, producerOptions(options));
  }

  /** Returns a member of the subscription "topic/name". It joins when you iterate over it or call `run`. */
  subscribe(subscription: string, options: SubscriberOptions = {}): Subscriber {
    return new Subscriber(this.#connection, subscription, options);
  }

  /**
   * Stores up to 10,000 messages, all or none, until they are due, and returns their IDs.
   * Retries create no duplicates.
   */
  async schedule(
    topic: string,
    messages: ScheduledMessage | ScheduledMessage[],
    options: { signal?: AbortSignal } = {},
  ): Promise<string[]> {
    const signal = signalOf("schedule", options);
    return this.#scheduler.schedule(topic, Array.isArray(messages) ? messages : [messages], signal);
  }

  /**
   * Has the broker republish the dead letters that wait in a topic, each exactly once. After an
   * interruption, a new call continues with the rest.
   */
  redrive(topic: string, options?: RedriveOptions): Promise<RedriveResult> {
    return redrive(this.#connection, topic, options);
  }

  /**
   * Ends the wait of dead letters without republishing them, and returns how many were waiting. They stay in the
   * topic. It is safe to repeat.
   */
  dismissDeadLetters(topic: string, options?: DismissOptions): Promise<number> {
    return dismiss(this.#connection, topic, options);
  }

  /** Moves a subscription's cursors to replay or skip messages. */
  seek(subscription: string, target: SeekTarget, options?: SeekOptions): Promise<SeekResponse> {
    return seek(this.#connection, subscription, target, options);
  }

  /**
   * Stops new deliveries. Consumers can finish the messages that they hold, and failures use no attempts.
   * Like `resume` and `skip`, it needs the manage permission.
   */
  async pause(subscription: string, options: PauseOptions = {}): Promise<PauseSubscriptionResponse> {
    const { durationMs, signal } = pauseOptions(options);
    const duration = durationMs === undefined ? undefined : durationFromMs(durationMs);
    return this.#delivery.pauseSubscription({ subscription, duration }, { signal });
  }

  /** Ends a pause. It succeeds if there is none. */
  async resume(subscription: string, options: { signal?: AbortSignal } = {}): Promise<ResumeSubscriptionResponse> {
    return this.#delivery.resumeSubscription({ subscription }, { signal: signalOf("resume", options) });
  }

  /** Dead-letters unacknowledged messages, whatever their attempts. It can resolve before the letters are stored. */
  async skip(
    subscription: string,
    message: { partition: number; offset: bigint },
    options: SkipOptions = {},
  ): Promise<SkipMessageResponse> {
    const { partition, offset } = position("message", message);
    const { discard, through, signal } = skipOptions(options);
    const messages = through === undefined ? { offset } : { range: { firstOffset: offset, lastOffset: through } };
    return this.#delivery.skipMessage({ subscription, partition, discard, ...messages }, { signal });
  }

  /** Reads one partition without a subscription. */
  async fetch(topic: string, options: FetchOptions): Promise<FetchResult> {
    const { signal, waitMs = 0, ...request } = fetchOptions(options);
    const wait = durationFromMs(waitMs);
    const { messages, nextOffset, logStart, highWatermark } = await this.pubsub.fetch(
      { ...request, topic, wait },
      { signal },
    );
    return { messages: messages.map((wire) => new Message(wire)), nextOffset, logStart, highWatermark };
  }

  /**
   * Finds the start of a reader of all partitions, which needs no subscription. By default that is the end of the
   * topic: iterating over the result then yields every message that is published after this call has resolved.
   */
  tail(topic: string, options: TailOptions = {}): Promise<Tail> {
    return Tail.open(this.#connection, topic, options);
  }

  /** Returns, by partition number, the offset that a seek to the given time would select. */
  async offsetsAt(
    topic: string,
    time: Date | { eventTime: Date },
    options: { signal?: AbortSignal } = {},
  ): Promise<bigint[]> {
    const byEventTime = typeof time === "object" && time !== null && "eventTime" in time;
    const at = byEventTime ? { eventTime: timestamp("eventTime", time.eventTime) } : { time: timestamp("time", time) };
    const { partitions } = await this.admin.getTopic({ topic, ...at }, options);
    return partitions.map(({ error, offsetAtTime }) => {
      if (error) throw TapedeckError.fromStatus(error);
      return offsetAtTime!; // a partition has one or the other
    });
  }
}

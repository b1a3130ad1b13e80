// The options that the client's methods take: each type, and the checks of its fields at run time.

import type { Interceptor } from "@connectrpc/connect";
import { maxOffsetsPerRequest } from "./acks.js";
import { amount, array, callback, flag, kindOf, maxInt32, settings, signal, text, token, waitUpTo } from "./check.js";
import type { TapedeckError } from "./errors.js";

/** For a field that is checked where it is used. */
const unchecked = (_: string, value: unknown): unknown => value;

export interface ClientOptions {
  /** URLs of one or more nodes of a cluster. The client uses one at a time, and the next after a failure. */
  servers: string | string[];
  /**
   * A bearer token, or a function that is called for the current token before each request. A request
   * whose token is rejected is repeated if the function then returns another one.
   */
  token?: string | (() => string | Promise<string>);
  /** Allows sending the token without TLS to hosts other than loopback. */
  allowPlaintextToken?: boolean;
  /** The expected cluster ID. By default, the client adopts the cluster that responds first. */
  clusterId?: string;
  /** The client's rack. Subscribers then read from a node in that rack, if `servers` has its advertised address. */
  rack?: string;
  /** The time limit of a call, including retries. Default: 30,000. */
  timeoutMs?: number;
  /** The time limit of one attempt of a call that is safe to retry. Default: 6,000. */
  attemptTimeoutMs?: number;
  /** Lets producers and subscribers start during an outage: they retry until their signal aborts. Default: false. */
  waitForReady?: boolean;
  /** Connect interceptors. They see every attempt. */
  interceptors?: Interceptor[];
  /**
   * Replaces the global `fetch`, for example to present a client certificate. In Node.js, give it an undici `Agent`
   * with `allowH2: false`: over HTTP/2, retries stay on a connection that has gone silent.
   */
  fetch?: typeof fetch;
}

export const clientOptions = settings<ClientOptions>("Client", {
  servers: unchecked,
  token,
  allowPlaintextToken: flag,
  clusterId: text,
  rack: text,
  timeoutMs: amount(),
  attemptTimeoutMs: amount(),
  waitForReady: flag,
  interceptors: (field, value) => array(field, value).map((item) => callback(field, item)),
  fetch: callback,
});

export interface ProducerOptions {
  /** A producer fences earlier producers of the same name. By default it has no name. */
  name?: string;
  /** How long an idle partition waits for more messages before it sends a batch. Default: 0. */
  lingerMs?: number;
  /** Default: 4,096. */
  maxBatchMessages?: number;
  /** Default: 512 KiB. */
  maxBatchBytes?: number;
  /** The limit on messages without a result; see `Producer.ready`. Default: 100,000. */
  maxPendingMessages?: number;
  /** Default: 64 MiB. */
  maxPendingBytes?: number;
  /** The time from `publish` until retries stop. Later messages are still sent. Default: 120,000. */
  deliveryTimeoutMs?: number;
  /** Stops the producer and rejects all pending messages. */
  signal?: AbortSignal;
}

export const producerOptions = settings<ProducerOptions>("producer", {
  name: text,
  lingerMs: amount(0),
  maxBatchMessages: amount(1, 4096),
  maxBatchBytes: amount(1, 1 << 20),
  maxPendingMessages: amount(),
  maxPendingBytes: amount(),
  deliveryTimeoutMs: amount(),
  signal,
});

export interface PartitionCallbackOptions {
  /**
   * Receives the partitions that this member gains, in ordered mode. Their messages wait until it has returned
   * or its promise has settled. In shared mode, the option makes the subscriber fail.
   */
  onPartitionsGained?: (partitions: number[]) => unknown;
  /**
   * Receives the partitions that this member loses, after their last handler and also when it closes. The new
   * owner does not wait for it. In shared mode, the option makes the subscriber fail.
   */
  onPartitionsLost?: (partitions: number[]) => unknown;
}

export interface MemberOptions extends PartitionCallbackOptions {
  /** This consumer's name within the subscription. Default: a random name. */
  member?: string;
  /** Keeps the member's partitions if it restarts within the session timeout. Requires `member`. */
  static?: boolean;
  /**
   * The limit on messages that are received and not yet acked or nacked, at most and by default 5,000. Within it,
   * the subscriber holds about two seconds of work for its handlers.
   */
  maxMessages?: number;
  /** The limit on their size. One message may exceed it. Default: 16 MiB. */
  maxBytes?: number;
  /**
   * Receives errors that the subscriber recovers from: failed pulls and acks, and exceptions from a handler
   * or callback. By default, those exceptions go to `console.error`.
   */
  onError?: (error: unknown) => void;
  /** Receives offsets [from, to) that retention deleted before they were delivered. A range can repeat. */
  onSkipped?: (range: { partition: number; from: bigint; to: bigint }) => void;
}

export interface SubscriberOptions extends MemberOptions {
  /** Ends the iteration or `run` without an error, after the messages that are being processed. */
  signal?: AbortSignal;
  /**
   * Limits the time for one message or batch. At the limit, its `signal` aborts and it is nacked. `run` goes on without
   * waiting for that call, which can then overlap with later ones. A `for await` loop cannot go on, so the
   * subscriber leaves and the loop throws. Default: no limit, so a handler that hangs blocks its partition or key.
   */
  maxExtensionMs?: number;
}

export const subscriberOptions = settings<SubscriberOptions>("subscribe", {
  member: text,
  static: flag,
  maxMessages: amount(1, maxOffsetsPerRequest),
  maxBytes: amount(),
  maxExtensionMs: amount(),
  onError: callback,
  onSkipped: callback,
  onPartitionsGained: callback,
  onPartitionsLost: callback,
  signal,
});

/** The next offset of a partition, or a time if the partition has been unavailable since the start. */
export type TailPosition = { partition: number; offset: bigint } | { partition: number; time: Date };

/** A reader's place in a topic. Partitions without a position are read from offset 0. */
export interface TailCursor {
  /** If set, reading fails with NotFound once the topic has been deleted and created again. */
  topicId?: bigint;
  /** If set, reading fails with NotFound in another cluster, where a topic can have the same ID. */
  clusterId?: bigint;
  positions: TailPosition[];
  /** If set, reading starts this many messages before the positions. The search for them was not over. */
  last?: number;
}

export interface TailOptions {
  /**
   * A Date selects the first message appended at or after that time. `{ last: 10 }` selects the newest ten messages
   * that pass the filter. Default: "latest".
   */
  from?: "earliest" | "latest" | Date | { last: number } | TailCursor;
  /** Ends the iteration when it has caught up. An abort of `signal` before then makes it throw. */
  stopAtEnd?: boolean;
  /** Is called once, when the iteration has yielded every message that was published before the tail was opened. */
  onCaughtUp?: () => void;
  /** Selects messages by their attributes, like the filter of a subscription. */
  filter?: string;
  /** The limits of one response. Default: 1,000 messages and 1 MiB. */
  maxMessages?: number;
  maxBytes?: number;
  /** Cancels the opening, or ends the iteration. */
  signal?: AbortSignal;
  /** Gets the offsets [from, to) that were deleted before they were read. */
  onSkipped?: (range: { partition: number; from: bigint; to: bigint }) => void;
  /** Gets the errors that are retried: a broken stream, or an unavailable partition. */
  onError?: (error: TapedeckError) => void;
}

export const tailOptions = settings<TailOptions>("tail", {
  from: unchecked,
  stopAtEnd: flag,
  filter: text,
  maxMessages: amount(),
  maxBytes: amount(),
  onCaughtUp: callback,
  onSkipped: callback,
  onError: callback,
  signal,
});

export interface BatchOptions {
  /**
   * The most messages in one call. The subscriber's `maxMessages` and `maxBytes` also limit a batch, and messages that
   * have failed come in smaller ones.
   */
  batchSize: number;
  /**
   * Waits for a full batch, until its oldest message was published that long ago. A backlog therefore does not wait.
   * If this machine's clock is ahead of the broker's, the wait is shorter by the difference. Default: 0.
   */
  waitMs?: number;
  /** The most calls at a time. Without `waitMs`, they divide the partitions evenly. Default: 1. */
  concurrency?: number;
}

export const batchOptions = settings<BatchOptions>("runBatch", {
  batchSize: amount(),
  waitMs: amount(0),
  concurrency: amount(),
});

export const runOptions = settings<{ concurrency?: number }>("run", { concurrency: amount() });
export const nackOptions = settings<{ delayMs?: number; error?: unknown }>("nack", {
  delayMs: waitUpTo(3_600_000),
  error: unchecked,
});
export const closeOptions = settings<{ timeoutMs?: number }>("Subscriber.close", { timeoutMs: waitUpTo(maxInt32) });

/** Checks the options of a method that takes only a signal, and returns that. */
export function signalOf(owner: string, options: { signal?: AbortSignal } | undefined): AbortSignal | undefined {
  return settings<{ signal?: AbortSignal }>(owner, { signal })(options).signal;
}

/** As a listener, `close` or `flush` gets an event, a signal's name or an exit code in place of its options. */
export function unlessEvent<T>(options: T): T | undefined {
  return kindOf(options) === "Object" ? options : undefined;
}

import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampDate } from "@bufbuild/protobuf/wkt";
import { Code, createContextValues } from "@connectrpc/connect";
import type { TailEnd, TailRequestSchema, TailResponse } from "./api.js";
import { backoffMs, sleep } from "./async.js";
import { integer, kindOf, position, timestamp } from "./check.js";
import type { Connection } from "./connection.js";
import { invalid, TapedeckError, withOutcome } from "./errors.js";
import { Message } from "./message.js";
import { tailOptions, type TailCursor, type TailOptions, type TailPosition } from "./options.js";
import { onAbort } from "./signal.js";
import { onDataKey } from "./stream.js";

type Request = MessageInitShape<typeof TailRequestSchema>;

// A node responds every 5 seconds on an idle stream.
const silenceMs = 15_000;

/** Reads all partitions of a topic without a subscription. It holds a connection only while you iterate over it. */
export class Tail implements AsyncIterable<Message> {
  readonly #connection: Connection;
  readonly #topic: string;
  readonly #options: TailOptions;
  readonly #positions = new Map<number, TailPosition>();
  #topicId = 0n;
  #clusterId = 0n;
  #last = 0;
  #ends: TailEnd[] = [];
  #hasCaughtUp = false;
  #trouble: TapedeckError | undefined;
  #isIterating = false;

  private constructor(connection: Connection, topic: string, options: TailOptions) {
    this.#connection = connection;
    this.#topic = topic;
    this.#options = options;
  }

  static async open(connection: Connection, topic: string, given: TailOptions): Promise<Tail> {
    const options = tailOptions(given);
    const { from = "latest", signal } = options;
    const tail = new Tail(connection, topic, options);
    const start = encodeStart(from);
    const begin = async ({ timeoutMs }: { timeoutMs: number }): Promise<void> => {
      for await (const first of tail.#responses(start, timeoutMs)) {
        tail.#topicId = first.topicId;
        tail.#clusterId = first.clusterId;
        return tail.#takePositions(first);
      }
    };
    await connection.retry(begin, { signal, timeoutMs: connection.startTimeoutMs });
    return tail;
  }

  /** The place after the last message that the iteration has yielded. As `from`, it leaves no gap and no repeat. */
  get cursor(): TailCursor {
    const cursor = { topicId: this.#topicId, clusterId: this.#clusterId, positions: [...this.#positions.values()] };
    return this.#last > 0 ? { ...cursor, last: this.#last } : cursor;
  }

  /** The error that is being retried, or undefined while all partitions can be read. */
  get trouble(): TapedeckError | undefined {
    return this.#trouble;
  }

  /**
   * Yields each message once, in its partition's order, and retries through any outage. It throws if the topic is
   * deleted or access is denied. Another loop goes on where the previous one has ended.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<Message, void> {
    if (this.#isIterating) throw new TapedeckError(Code.FailedPrecondition, "the tail is already being iterated");
    this.#isIterating = true;
    try {
      for await (const response of this.#resumingResponses()) yield* this.#deliver(response);
      // Otherwise the caller would take the messages so far for all of them.
      if (this.#options.stopAtEnd && !this.#hasCaughtUp)
        throw new TapedeckError(Code.Canceled, "the tail was aborted before the end of the topic");
    } finally {
      this.#isIterating = false;
    }
  }

  get #isOver(): boolean {
    const { signal, stopAtEnd } = this.#options;
    return Boolean(signal?.aborted || (stopAtEnd && this.#hasCaughtUp));
  }

  *#deliver(response: TailResponse): Generator<Message, void> {
    const { warning, skipped, messages, caughtUp } = response;
    const { signal, onSkipped, onError, onCaughtUp } = this.#options;
    const hadTrouble = this.#trouble !== undefined;
    this.#trouble = warning && TapedeckError.fromStatus(warning);
    if (this.#trouble && !hadTrouble) onError?.(this.#trouble);
    for (const { partition, from, to } of skipped) {
      this.#positions.set(partition, { partition, offset: to });
      onSkipped?.({ partition, from, to });
    }
    for (const wire of messages) {
      if (signal?.aborted) return;
      this.#positions.set(wire.partition, { partition: wire.partition, offset: wire.offset + 1n });
      yield new Message(wire);
    }
    this.#takePositions(response);
    if (caughtUp && !this.#hasCaughtUp) {
      this.#hasCaughtUp = true;
      onCaughtUp?.();
    }
  }

  /** Keeps what the next stream needs of a response. */
  #takePositions({ positions, last, ends }: TailResponse): void {
    this.#last = last;
    if (ends.length > 0) this.#ends = ends;
    for (const { partition, offset, time } of positions) {
      // Rounded down, so that no message is missed.
      const date = time && timestampDate({ ...time, nanos: time.nanos - (time.nanos % 1e6) });
      this.#positions.set(partition, date ? { partition, time: date } : { partition, offset });
    }
  }

  /** Joins the responses of one stream after another. Each begins at the cursor. */
  async *#resumingResponses(): AsyncGenerator<TailResponse, void> {
    const { signal, onError } = this.#options;
    let failures = 0;
    while (!this.#isOver) {
      try {
        for await (const response of this.#responses(encodeStart(this.cursor), silenceMs)) {
          failures = 0;
          yield response;
          if (this.#isOver) return;
        }
      } catch (cause) {
        if (signal?.aborted) return;
        const error = TapedeckError.from(cause);
        // A token that has worked may just have expired, and the token function then has a new one.
        const mayRenewToken = error.code === Code.Unauthenticated && failures === 0;
        if (!error.retryable && !mayRenewToken) throw error;
        failures++;
        this.#trouble = error;
        onError?.(error);
        await sleep(backoffMs(failures, error.retryAfterMs), signal);
      }
    }
  }

  /** Yields the responses of one stream. It never ends without an error, so the caller must stop at the end. */
  async *#responses(start: Request["start"], patienceMs: number): AsyncGenerator<TailResponse, never> {
    const { filter, maxMessages, maxBytes, signal, stopAtEnd, onCaughtUp } = this.#options;
    const reportCaughtUp = onCaughtUp !== undefined && !this.#hasCaughtUp;
    const ends = stopAtEnd || reportCaughtUp ? this.#ends : [];
    const request = { topic: this.#topic, start, filter, maxMessages, maxBytes, stopAtEnd, reportCaughtUp, ends };
    const server = this.#connection.currentServer;
    const stream = new AbortController();
    const close = () => stream.abort();
    const stopWatching = onAbort(signal, close);
    let reason: TapedeckError | undefined; // for which the client has closed the stream
    const giveUp = (error: TapedeckError) => {
      reason = error;
      close();
    };
    const onTimeout = () =>
      giveUp(new TapedeckError(Code.Unavailable, `the node has sent nothing for ${patienceMs} ms`));
    let isWaiting = true;
    let stopWatchdog = () => {};
    const restartWatchdog = () => {
      stopWatchdog();
      if (!isWaiting) return;
      const timer = setTimeout(onTimeout, patienceMs);
      const stopHealthChecks = this.#connection.onFrozen(server, giveUp);
      stopWatchdog = () => {
        clearTimeout(timer);
        stopHealthChecks();
      };
    };
    restartWatchdog();
    // On a slow link, one response can outlast the watchdog. So would its retry.
    const contextValues = createContextValues().set(onDataKey, restartWatchdog);
    try {
      for await (const response of this.#connection.tailOnce.tail(request, { signal: stream.signal, contextValues })) {
        isWaiting = false; // the caller sets the pace
        stopWatchdog();
        yield response;
        isWaiting = true;
        restartWatchdog();
      }
      throw new TapedeckError(Code.Unavailable, "the stream has ended");
    } catch (cause) {
      const error = reason ?? explain(TapedeckError.from(cause));
      if (error.retryable && !signal?.aborted) this.#connection.leave(server);
      throw withOutcome(error, false, cause);
    } finally {
      isWaiting = false;
      stopWatchdog();
      stopWatching();
      close();
    }
  }
}

function explain(error: TapedeckError): TapedeckError {
  // Connect reports a response that is cut off as an invalid argument, which would not be retried.
  const isCutOff = error.code === Code.InvalidArgument && error.message.startsWith("protocol error: ");
  return isCutOff ? new TapedeckError(Code.Unavailable, error.message) : error;
}

function encodeStart(from: NonNullable<TailOptions["from"]>): Request["start"] {
  if (from === "earliest" || from === "latest") return { case: from, value: {} };
  if (kindOf(from) === "Date") return { case: "time", value: timestamp("from", from) };
  const { topicId, clusterId, positions: given, last: count } = from as Partial<TailCursor>;
  const last = count === undefined ? undefined : integer("last", count);
  if (last !== undefined && given === undefined) return { case: "last", value: last };
  if (!Array.isArray(given)) throw invalid("from", 'use "earliest", "latest", a Date, { last } or { positions }');
  const positions = given.map((p) =>
    "time" in p ? { partition: p.partition, time: timestamp("from", p.time) } : position("from", p),
  );
  return { case: "cursor", value: { topicId, clusterId, positions, last } };
}

import { Code } from "@connectrpc/connect";
import type { SeekResponse } from "./api.js";
import { sleep } from "./async.js";
import { Batching } from "./batching.js";
import { Calls, type Call } from "./calls.js";
import { amount, callback } from "./check.js";
import { now } from "./clock.js";
import type { Connection } from "./connection.js";
import { TapedeckError } from "./errors.js";
import type { Lease } from "./leases.js";
import { Member } from "./member.js";
import { Message } from "./message.js";
import {
  batchOptions,
  closeOptions,
  nackOptions,
  runOptions,
  signalOf,
  subscriberOptions,
  unlessEvent,
  type BatchOptions,
  type SubscriberOptions,
} from "./options.js";
import { seek, type SeekOptions, type SeekTarget } from "./seek.js";
import { onAbort } from "./signal.js";
import { Turns } from "./turns.js";
import type { HandlerCall, Handlers } from "./waiting.js";

/** A message from a subscription. Its lease is renewed until the first call of `ack`, `nack` or `reject`. */
export class Delivery extends Message {
  /** The delivery attempt, starting at 1. */
  readonly attempt: number;
  readonly #call: Call;
  readonly #calls: Calls;

  constructor(call: Call, calls: Calls) {
    super(call.lease.message);
    this.attempt = call.lease.message.attempt;
    this.#call = call;
    this.#calls = calls;
  }

  /**
   * Aborts when the work on this message should stop. If the subscription keeps an order, that is when another
   * member may get its key: the time for a handover is up, or the session is unconfirmed or lost. An exception
   * after that uses no attempt. It also aborts when an operator skips the message, at `maxExtensionMs`, and when
   * the subscriber leaves.
   */
  get signal(): AbortSignal {
    return this.#call.signal;
  }

  /** Queues an acknowledgment. `Subscriber.flush` waits for it. */
  ack(): void {
    this.#calls.reportIfClosed(this.#call);
    this.#calls.ack(this.#call);
  }

  /**
   * Acks, and waits until the broker has stored the ack. After an error with the reason `FENCED`, the message
   * comes again, or a seek or another member has passed it. With key ordering, `LEASE_ENDED` means that it may come
   * again. After a timeout or an abort, the ack may still take effect, and the call can be repeated.
   */
  ackAndWait(options: { signal?: AbortSignal } = {}): Promise<void> {
    const signal = signalOf("ackAndWait", unlessEvent(options));
    this.ack();
    return this.#calls.waitForAck(this.#call, signal);
  }

  /**
   * Requests redelivery after a delay of up to an hour, by default the subscription's backoff. If the
   * subscription keeps an order, the later unacknowledged messages of the partition or key are redelivered too.
   * If this was the last attempt, the dead letter carries up to 1,024 bytes of the error's message.
   */
  nack(options: { delayMs?: number; error?: unknown } = {}): void {
    const { delayMs, error } = nackOptions(options);
    this.#calls.nack(this.#call, { delayMs, error: errorText(error) });
  }

  /**
   * Dead-letters the message at once, with the error's message. If the subscription has no dead-letter topic,
   * the message is nacked instead and `onError` gets the broker's error.
   */
  reject(error?: unknown): void {
    this.#calls.nack(this.#call, { error: errorText(error), reject: true });
  }
}

/** The broker keeps 1,024 bytes, and marks a longer text as shortened. */
const maxErrorLength = 1025;

function errorText(error: unknown): string {
  const text: unknown = typeof error === "object" && error !== null && "message" in error ? error.message : error;
  return typeof text === "string" ? text.slice(0, maxErrorLength) : "";
}

/** Returns the messages that their handler has neither acked nor nacked. */
function unsettled(calls: readonly Call[]): Lease[] {
  return calls.filter(({ state, held }) => state === "open" && !held).map(({ lease }) => lease);
}

/** Limits the handler calls that have exceeded `maxExtensionMs` and still run. */
const maxAbandonedCalls = 1000;

/** A call of a handler that has not ended. */
interface Task {
  readonly calls: readonly Call[];
  /** No other handler gets their messages meanwhile. */
  readonly lanes: readonly string[];
  readonly measured: HandlerCall;
}

/** One member of a subscription. Consume it once, with `for await`, `run` or `runBatch`. */
export class Subscriber implements AsyncIterable<Delivery> {
  readonly #connection: Connection;
  readonly #options: SubscriberOptions;
  readonly #member: Member;
  readonly #calls: Calls;
  /** The handlers that are running, by their first call and by lane. */
  readonly #running = new Map<Call, Task>();
  readonly #busy = new Map<string, Task>();
  readonly #abandoned = new Set<Task>();
  readonly #turns = new Turns();
  readonly #stopped = new AbortController();
  #isStarted = false;
  #closing: Promise<void> | undefined;
  /** The error of a `for await` body that has exceeded `maxExtensionMs`. */
  #overdue: TapedeckError | undefined;

  constructor(connection: Connection, subscription: string, given: SubscriberOptions) {
    const options = subscriberOptions(given);
    this.#connection = connection;
    this.#options = options;
    this.#member = new Member(connection, subscription, options);
    const limitMs = options.maxExtensionMs ?? Infinity;
    this.#calls = new Calls(this.#member, limitMs, (call, error) => this.#abandon(call, error));
  }

  /** This consumer's name within the subscription. */
  get member(): string {
    return this.#member.identity.member;
  }

  /**
   * Yields messages, each of which needs an `ack` or a `nack`. Leaving the loop closes the subscriber. If the last
   * message has neither, it uses an attempt, unless `signal` has aborted or `close` was called.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<Delivery, void> {
    let call: Call | undefined;
    this.#start({ concurrency: 1 });
    try {
      while (this.#goesOn()) {
        if (this.#turns.isDue) {
          await this.#takeTurn();
          continue;
        }
        call = this.#startCall();
        if (!call) {
          await this.#member.changed.wait(this.#options.signal);
          continue;
        }
        const measured = this.#member.beginCall([call.lease]);
        yield new Delivery(call, this.#calls);
        this.#member.endCall(measured);
        this.#calls.finish(call);
        if (this.#closing || call.abortReason) this.#member.changed.notify();
      }
      if (this.#overdue) throw this.#overdue;
    } finally {
      if (call?.isActive) this.#loopLeftAt(call);
      await this.close();
    }
  }

  /**
   * Calls the handler for each message until the subscriber is closed. A message is acked if the handler
   * returns and nacked if it throws. A promise or an array of promises is awaited. Messages that the subscription
   * keeps in order never run concurrently.
   */
  async run(handler: (message: Delivery) => unknown, options: { concurrency?: number } = {}): Promise<void> {
    callback("handler", handler);
    const { concurrency = 1 } = runOptions(options);
    await this.#dispatch({ concurrency }, () => {
      const call = this.#startCall();
      if (!call) return Infinity;
      const task: Task = { calls: [call], lanes: [call.lease.group], measured: this.#member.beginCall([call.lease]) };
      void this.#handle(task, () => handler(new Delivery(call, this.#calls)));
      return 0;
    });
  }

  /**
   * Is `run` with a handler that takes several messages. A batch is formed when a handler becomes free, from the
   * buffered messages. It can span partitions, and the messages of each are in order. A partition is in one batch at a
   * time, unless the subscription is shared and not key-ordered. `signal` aborts together with those of the messages.
   *
   * When the handler returns, the messages that it has neither acked nor nacked are acked. When it throws, they are
   * nacked. That counts an attempt for the first message of each partition in ordered mode, for the first of each key
   * with key ordering, and otherwise for all. The messages then come in smaller batches, and alone on their last
   * attempt, so that a bad one takes no good one along. To fail one message, nack it and return. An ack takes effect
   * after those of the earlier messages of its partition or key.
   */
  async runBatch(
    handler: (messages: Delivery[], signal: AbortSignal) => unknown,
    options: BatchOptions,
  ): Promise<void> {
    callback("handler", handler);
    const { batchSize, waitMs = 0, concurrency = 1 } = batchOptions(options);
    amount()("batchSize", batchSize); // it has no default
    const batching = new Batching(this.#member, { batchSize, waitMs, concurrency });
    await this.#dispatch({ concurrency, batchSize }, () => {
      const delayMs = batching.delayMs(this.#busy);
      if (delayMs > 0) return delayMs;
      const leases = batching.take(this.#busy);
      if (leases.length === 0) return Infinity;
      const calls = this.#calls.startBatch(leases);
      const messages = calls.map((call) => new Delivery(call, this.#calls));
      const lanes = [...new Set(leases.map((lease) => batching.lane(lease)))];
      const task: Task = { calls, lanes, measured: this.#member.beginCall(leases) };
      void this.#handle(task, () => handler(messages, calls[0]!.signal));
      return 0;
    });
  }

  /** Starts handlers until the subscriber stops. `startHandler` returns the time until it may start another. */
  async #dispatch(handlers: Handlers, startHandler: () => number): Promise<void> {
    this.#start(handlers);
    try {
      while (this.#goesOn()) {
        const hasRoom = this.#running.size < handlers.concurrency;
        if (hasRoom && this.#turns.isDue) {
          await this.#takeTurn();
          continue;
        }
        const delayMs = hasRoom ? startHandler() : Infinity;
        if (delayMs === 0) continue;
        await this.#member.changed.wait(this.#options.signal, delayMs === Infinity ? undefined : delayMs);
      }
    } finally {
      await this.close();
    }
  }

  #takeTurn(): Promise<void> {
    const { ownership, leases, changed } = this.#member;
    changed.perTask.notify(); // so that the loops' requests can use this turn
    // A heartbeat is due when two thirds of the time are left.
    return this.#turns.take(() => leases.hasQueued && ownership.validUntil - now() < (ownership.validForMs * 2) / 3);
  }

  /** Moves the subscription's cursors, and discards this member's buffered messages from before the seek. */
  async seek(target: SeekTarget, options?: SeekOptions): Promise<SeekResponse> {
    const response = await seek(this.#connection, this.#member.identity.subscription, target, options);
    for (const { partition } of response.cursors) this.#member.ownership.fence(partition, response.generation);
    this.#member.ownership.noteGeneration(response.generation);
    this.#member.changed.notify();
    return response;
  }

  /** Waits until the broker has responded to all earlier acks and nacks. Fenced ones go to `onError`. */
  flush(): Promise<void> {
    return this.#member.flush();
  }

  /**
   * Waits for running handlers, flushes acks and leaves the subscription. A handler must not await it. Meanwhile,
   * other members get the messages that have not started, and the partitions without a handler.
   *
   * With `timeoutMs`, it also waits for the ack or nack of the message in a `for await` body. When that time is up,
   * it aborts the messages' signals, gives the subscriber two seconds to leave without the handlers, and rejects.
   * Their messages use no attempt.
   */
  async close(options: { timeoutMs?: number } = {}): Promise<void> {
    const { timeoutMs } = closeOptions(unlessEvent(options));
    if (timeoutMs !== undefined) return this.#closeWithin(timeoutMs);
    return (this.#closing ??= this.#close(false));
  }

  async #closeWithin(timeoutMs: number): Promise<void> {
    this.#closing ??= this.#close(true);
    const ended = new AbortController();
    const closed = this.#closing.finally(() => ended.abort());
    await Promise.race([closed, sleep(timeoutMs, ended.signal)]);
    if (ended.signal.aborted) return closed;
    this.#running.clear();
    this.#calls.abortAll();
    // The process may exit next, and a session that expires uses an attempt of its messages.
    await this.#member.limitLeave();
    throw new TapedeckError(
      Code.DeadlineExceeded,
      `the subscriber did not close within ${timeoutMs} ms; unconfirmed messages will be redelivered`,
    );
  }

  async #close(awaitsLoopBody: boolean): Promise<void> {
    this.#drain();
    while (this.#running.size > 0 || (awaitsLoopBody && this.#calls.hasActive)) await this.#member.changed.wait();
    try {
      await this.#member.leave(() => this.#calls.dropAll());
    } finally {
      this.#stopped.abort();
    }
  }

  #start(handlers: Handlers): void {
    if (this.#isStarted)
      throw new TapedeckError(Code.FailedPrecondition, "a subscriber is consumed once; subscribe again");
    this.#isStarted = true;
    this.#member.start(handlers);
    void this.#calls.watch(this.#stopped.signal);
    // A `for await` loop notices the signal only after its body.
    const stopWatching = onAbort(this.#options.signal, () => this.#drain());
    onAbort(this.#stopped.signal, stopWatching);
    if (this.#stopped.signal.aborted) stopWatching();
  }

  /** Passes the other work on, unless no handler keeps the member from leaving at once. */
  #drain(): void {
    if (this.#calls.isWorking) this.#member.drain();
    this.#member.changed.notify();
  }

  get #isStopping(): boolean {
    return Boolean(this.#closing ?? this.#options.signal?.aborted);
  }

  /** Reports whether more messages may start. It throws if the subscriber has failed. */
  #goesOn(): boolean {
    if (this.#isStopping) return false;
    if (this.#member.fatal) throw this.#member.fatal;
    return true;
  }

  readonly #isFree = (lease: Lease): boolean => !this.#busy.has(lease.group);

  #startCall(): Call | undefined {
    const lease = this.#member.take(this.#isFree);
    return lease && this.#calls.start(lease);
  }

  /** A generator cannot tell an exception from a `break`, and a crash must not repeat forever. */
  #loopLeftAt(call: Call): void {
    this.#calls.finish(call);
    this.#member.changed.notify();
    if (this.#isStopping || call.abortReason) return;
    this.#calls.nack(call, { delayMs: 0, error: "the loop was left without an ack or a nack" });
  }

  async #handle(task: Task, callHandler: () => unknown): Promise<void> {
    const { calls } = task;
    this.#running.set(calls[0]!, task);
    for (const lane of task.lanes) this.#busy.set(lane, task);
    try {
      const result = await callHandler();
      // `messages.map(async ...)` returns before its work is done. After a failure, the rest must still end first.
      if (Array.isArray(result)) await Promise.allSettled(result).then(() => Promise.all(result));
      this.#member.noteOutcome(unsettled(calls), false);
      this.#calls.settleBatch(calls, "ack");
    } catch (error) {
      // A handler often passes the subscriber's own signal to its calls.
      if (calls[0]!.abortReason ?? this.#options.signal?.aborted) {
        this.#calls.settleBatch(calls, "retry");
      } else {
        this.#member.noteOutcome(unsettled(calls), true);
        this.#calls.settleBatch(calls, { error: errorText(error) });
        this.#member.reportException(error);
      }
    } finally {
      for (const call of calls) this.#calls.finish(call);
      this.#abandoned.delete(task);
      this.#release(task);
      this.#member.changed.notify();
    }
  }

  #release(task: Task): void {
    if (!this.#running.delete(task.calls[0]!)) return;
    for (const lane of task.lanes) this.#busy.delete(lane);
    this.#member.endCall(task.measured);
  }

  /** Stops waiting for a call that has exceeded `maxExtensionMs`. */
  #abandon(call: Call, error: TapedeckError): void {
    const task = this.#running.get(call.batch?.[0] ?? call);
    if (call.isActive && !task) {
      // Nothing can go on in the loop's place, so the other members must.
      this.#overdue = error;
      this.close().catch(() => {}); // the loop awaits the same promise
    }
    this.#member.reportException(error);
    if (!task) return;
    this.#release(task);
    this.#abandoned.add(task);
    this.#member.changed.notify();
    if (this.#abandoned.size < maxAbandonedCalls) return;
    const text = `${maxAbandonedCalls} handler calls have exceeded maxExtensionMs and ignore their signals`;
    this.#member.fatal ??= new TapedeckError(Code.ResourceExhausted, text);
  }
}

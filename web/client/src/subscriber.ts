import { Code } from "@connectrpc/connect";
import type { SeekResponse } from "./api.js";
import { sleep } from "./async.js";
import { Calls, type Call } from "./calls.js";
import type { Connection } from "./connection.js";
import { integer, TapedeckError } from "./errors.js";
import { Member, type MemberOptions } from "./member.js";
import { Message } from "./message.js";
import { seek, type SeekOptions, type SeekTarget } from "./seek.js";

export interface SubscriberOptions extends MemberOptions {
  /** Ends the iteration or `run` without an error, after the messages that are being processed. */
  signal?: AbortSignal;
  /**
   * Limits the time for one message. At the limit, its `signal` aborts and it is nacked. `run` goes on without
   * waiting for that call, which can then overlap with later ones. A `for await` loop cannot go on, so the
   * subscriber leaves and the loop throws. Default: no limit, so a handler that hangs blocks its partition or key.
   */
  maxExtensionMs?: number;
}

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
    this.#calls.ack(this.#call);
  }

  /**
   * Acks, and waits until the broker has stored the ack. After an error with the reason `FENCED`, the message
   * comes again, or a seek or another member has passed it. With key ordering, `LEASE_ENDED` means that it may come
   * again. After a timeout or an abort, the ack may still take effect, and the call can be repeated.
   */
  ackAndWait({ signal }: { signal?: AbortSignal } = {}): Promise<void> {
    this.ack();
    return this.#calls.waitForAck(this.#call, signal);
  }

  /**
   * Requests redelivery after a delay of up to an hour, by default the subscription's backoff. If the
   * subscription keeps an order, the later unacknowledged messages of the partition or key are redelivered too.
   * If this was the last attempt, the dead letter carries up to 1,024 bytes of the error's message.
   */
  nack({ delayMs, error }: { delayMs?: number; error?: unknown } = {}): void {
    if (delayMs !== undefined) integer("delayMs", delayMs, 0, 3_600_000);
    this.#calls.nack(this.#call, { delayMs, error: errorText(error), reject: false });
  }

  /**
   * Dead-letters the message at once, with the error's message. If the subscription has no dead-letter topic or
   * the cluster version is below 3, the message is nacked instead and `onError` gets the broker's error.
   */
  reject(error?: unknown): void {
    this.#calls.nack(this.#call, { delayMs: undefined, error: errorText(error), reject: true });
  }
}

/** The broker keeps 1,024 bytes, and marks a longer text as shortened. */
const maxErrorLength = 1025;

function errorText(error: unknown): string {
  const text: unknown = typeof error === "object" && error !== null && "message" in error ? error.message : error;
  return typeof text === "string" ? text.slice(0, maxErrorLength) : "";
}

/** Limits the handler calls that have exceeded `maxExtensionMs` and still run. */
const maxAbandonedCalls = 1000;

/** One member of a subscription. Consume it once, with either `for await` or `run`. */
export class Subscriber implements AsyncIterable<Delivery> {
  readonly #connection: Connection;
  readonly #options: SubscriberOptions;
  readonly #member: Member;
  readonly #calls: Calls;
  /** The handlers that are running, by ordering group. */
  readonly #busy = new Map<string, Call>();
  readonly #abandoned = new Set<Call>();
  readonly #stopped = new AbortController();
  #isStarted = false;
  #closing: Promise<void> | undefined;
  /** The error of a `for await` body that has exceeded `maxExtensionMs`. */
  #overdue: TapedeckError | undefined;

  constructor(connection: Connection, subscription: string, options: SubscriberOptions) {
    this.#connection = connection;
    this.#options = options;
    this.#member = new Member(connection, subscription, options);
    const { maxExtensionMs } = options;
    const limitMs = maxExtensionMs === undefined ? Infinity : integer("maxExtensionMs", maxExtensionMs);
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
    this.#start(1);
    try {
      while (this.#goesOn()) {
        call = this.#startCall();
        if (!call) {
          await this.#member.changed.wait(this.#options.signal);
          continue;
        }
        yield new Delivery(call, this.#calls);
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
   * returns and nacked if it throws. Messages that the subscription keeps in order never run concurrently.
   */
  async run(
    handler: (message: Delivery) => unknown,
    { concurrency = 1 }: { concurrency?: number } = {},
  ): Promise<void> {
    this.#start(integer("concurrency", concurrency));
    try {
      while (this.#goesOn()) {
        const call = this.#busy.size < concurrency ? this.#startCall() : undefined;
        if (call) void this.#handle(call, handler);
        else await this.#member.changed.wait(this.#options.signal);
      }
    } finally {
      await this.close();
    }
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
   * Waits for running handlers, flushes acks and leaves the subscription. A handler must not await it.
   *
   * With `timeoutMs`, it also waits for the ack or nack of the message in a `for await` body. When that time is up,
   * it aborts the messages' signals and rejects. The subscriber then leaves without waiting for the handlers, and
   * their messages use no attempt.
   */
  close({ timeoutMs }: { timeoutMs?: number } = {}): Promise<void> {
    if (timeoutMs !== undefined) return this.#closeWithin(timeoutMs);
    return (this.#closing ??= this.#close(false));
  }

  async #closeWithin(timeoutMs: number): Promise<void> {
    integer("timeoutMs", timeoutMs, 0);
    this.#closing ??= this.#close(true);
    const ended = new AbortController();
    const closed = this.#closing.finally(() => ended.abort());
    await Promise.race([closed, sleep(timeoutMs, ended.signal)]);
    if (ended.signal.aborted) return closed;
    this.#busy.clear();
    this.#calls.abortAll();
    this.#member.limitLeave();
    throw new TapedeckError(
      Code.DeadlineExceeded,
      `the subscriber did not close within ${timeoutMs} ms; unconfirmed messages will be redelivered`,
    );
  }

  async #close(awaitsLoopBody: boolean): Promise<void> {
    this.#member.changed.notify();
    while (this.#busy.size > 0 || (awaitsLoopBody && this.#calls.hasActive)) await this.#member.changed.wait();
    try {
      await this.#member.leave(() => this.#calls.dropAll());
    } finally {
      this.#stopped.abort();
    }
  }

  #start(concurrency: number): void {
    if (this.#isStarted) return;
    this.#isStarted = true;
    this.#member.start(concurrency);
    void this.#calls.watch(this.#stopped.signal);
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

  #startCall(): Call | undefined {
    const lease = this.#member.take(this.#busy);
    return lease && this.#calls.start(lease);
  }

  /** A generator cannot tell an exception from a `break`, and a crash must not repeat forever. */
  #loopLeftAt(call: Call): void {
    this.#calls.finish(call);
    this.#member.changed.notify();
    if (this.#isStopping || call.abortReason) return;
    this.#calls.nack(call, { delayMs: 0, error: "the loop was left without an ack or a nack", reject: false });
  }

  async #handle(call: Call, handler: (message: Delivery) => unknown): Promise<void> {
    const message = new Delivery(call, this.#calls);
    this.#busy.set(call.lease.group, call);
    try {
      await handler(message);
      message.ack();
    } catch (error) {
      if (call.abortReason) {
        this.#calls.retry(call);
      } else {
        message.nack({ error });
        this.#member.reportException(error);
      }
    } finally {
      this.#calls.finish(call);
      this.#abandoned.delete(call);
      if (this.#busy.get(call.lease.group) === call) this.#busy.delete(call.lease.group);
      this.#member.changed.notify();
    }
  }

  /** Stops waiting for a call that has exceeded `maxExtensionMs`. */
  #abandon(call: Call, error: TapedeckError): void {
    const isHandler = this.#busy.get(call.lease.group) === call;
    if (call.isActive && !isHandler) {
      // Nothing can go on in the loop's place, so the other members must.
      this.#overdue = error;
      this.close().catch(() => {}); // the loop awaits the same promise
    }
    this.#member.reportException(error);
    if (!isHandler) return;
    this.#busy.delete(call.lease.group);
    this.#abandoned.add(call);
    if (this.#abandoned.size < maxAbandonedCalls) return;
    const text = `${maxAbandonedCalls} handler calls have exceeded maxExtensionMs and ignore their signals`;
    this.#member.fatal ??= new TapedeckError(Code.ResourceExhausted, text);
  }
}

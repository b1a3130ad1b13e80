import type { SeekResponse } from "./api.js";
import type { Connection } from "./connection.js";
import { integer } from "./errors.js";
import type { Lease } from "./leases.js";
import { Member, type MemberOptions } from "./member.js";
import { Message } from "./message.js";
import { seek, type SeekOptions, type SeekTarget } from "./seek.js";

export interface SubscriberOptions extends MemberOptions {
  /** Ends the iteration or `run` without an error, after the messages that are being processed. */
  signal?: AbortSignal;
}

/** A message from a subscription. Its lease is renewed until the first call of `ack`, `nack` or `reject`. */
export class Delivery extends Message {
  /** The delivery attempt, starting at 1. */
  readonly attempt: number;
  readonly #lease: Lease;
  readonly #member: Member;

  constructor(lease: Lease, member: Member) {
    super(lease.message);
    this.attempt = lease.message.attempt;
    this.#lease = lease;
    this.#member = member;
  }

  /** Queues an acknowledgment. `Subscriber.flush` waits for it. */
  ack(): void {
    this.#member.ack(this.#lease);
  }

  /**
   * Requests redelivery after a delay of up to an hour, by default the subscription's backoff. If the
   * subscription keeps an order, the later unacknowledged messages of the partition or key are redelivered too.
   * If this was the last attempt, the dead letter carries up to 1,024 bytes of the error's message.
   */
  nack({ delayMs, error }: { delayMs?: number; error?: unknown } = {}): void {
    if (delayMs !== undefined) integer("delayMs", delayMs, 0, 3_600_000);
    this.#member.nack(this.#lease, { delayMs, error: errorText(error), reject: false });
  }

  /**
   * Dead-letters the message at once, with the error's message. If the subscription has no dead-letter topic or
   * the cluster version is below 3, the message is nacked instead and `onError` gets the broker's error.
   */
  reject(error?: unknown): void {
    this.#member.nack(this.#lease, { delayMs: undefined, error: errorText(error), reject: true });
  }
}

/** The broker keeps 1,024 bytes, and marks a longer text as shortened. */
const maxErrorLength = 1025;

function errorText(error: unknown): string {
  const text: unknown = typeof error === "object" && error !== null && "message" in error ? error.message : error;
  return typeof text === "string" ? text.slice(0, maxErrorLength) : "";
}

/** One member of a subscription. Consume it once, with either `for await` or `run`. */
export class Subscriber implements AsyncIterable<Delivery> {
  readonly #connection: Connection;
  readonly #options: SubscriberOptions;
  readonly #member: Member;
  /** The ordering groups for which a handler is running. */
  readonly #busy = new Set<string>();
  #closing: Promise<void> | undefined;

  constructor(connection: Connection, subscription: string, options: SubscriberOptions) {
    this.#connection = connection;
    this.#options = options;
    this.#member = new Member(connection, subscription, options);
  }

  /** This consumer's name within the subscription. */
  get member(): string {
    return this.#member.identity.member;
  }

  /** Yields messages, each of which needs an `ack` or a `nack`. Leaving the loop closes the subscriber. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Delivery, void> {
    for await (const lease of this.#leases(Infinity)) {
      if (this.#member.leases.holds(lease)) yield new Delivery(lease, this.#member);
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
    for await (const lease of this.#leases(integer("concurrency", concurrency))) {
      if (this.#member.leases.holds(lease) && !this.#closing) void this.#handle(lease, handler);
    }
  }

  /** Moves the subscription's cursors, and discards this member's buffered messages from before the seek. */
  async seek(target: SeekTarget, options?: SeekOptions): Promise<SeekResponse> {
    const response = await seek(this.#connection, this.#member.identity.subscription, target, options);
    for (const { partition } of response.cursors) this.#member.leases.fence(partition, response.generation);
    this.#member.changed.notify();
    return response;
  }

  /** Waits until the broker has responded to all earlier acks and nacks. Fenced ones go to `onError`. */
  flush(): Promise<void> {
    return this.#member.flush();
  }

  /** Waits for running handlers, flushes acks and leaves the subscription. A handler must not await it. */
  close(): Promise<void> {
    return (this.#closing ??= this.#close());
  }

  async #close(): Promise<void> {
    this.#member.changed.notify();
    while (this.#busy.size > 0) await this.#member.changed.wait();
    await this.#member.leave();
  }

  async *#leases(concurrency: number): AsyncGenerator<Lease, void> {
    const { signal } = this.#options;
    this.#member.start();
    try {
      while (!this.#closing && !signal?.aborted) {
        if (this.#member.fatal) throw this.#member.fatal;
        const lease = this.#busy.size < concurrency && this.#member.leases.take(this.#busy);
        if (!lease) {
          await this.#member.changed.wait(signal);
          continue;
        }
        if (!this.#member.leases.hasQueued) this.#member.changed.notify();
        yield lease;
      }
    } finally {
      await this.close();
    }
  }

  async #handle(lease: Lease, handler: (message: Delivery) => unknown): Promise<void> {
    const message = new Delivery(lease, this.#member);
    this.#busy.add(lease.group);
    try {
      await handler(message);
      message.ack();
    } catch (error) {
      message.nack({ error });
      // Without a callback, a bug in the handler would cause silent redelivery forever.
      (this.#options.onError ?? console.error)(error);
    } finally {
      this.#busy.delete(lease.group);
      this.#member.changed.notify();
    }
  }
}

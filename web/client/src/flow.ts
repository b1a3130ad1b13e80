import type { Lease, Leases } from "./leases.js";

/**
 * Has the coordinator reserve a part of an ordered member's buffer for each handler. A stuck partition then
 * cannot fill the buffer, and the member must keep pulling for the others while most of it is in use.
 */
export class FlowControl {
  readonly #leases: Leases;
  readonly #concurrency: number;
  readonly #maxMessages: number;
  readonly #maxBytes: number;
  /** The largest average message size of a partition in a response, since the buffer was last empty. */
  #messageBytes = 1;

  constructor(leases: Leases, concurrency: number, maxMessages: number, maxBytes: number) {
    this.#leases = leases;
    this.#concurrency = Math.min(concurrency, maxMessages);
    this.#maxMessages = maxMessages;
    this.#maxBytes = maxBytes;
  }

  /** Reports whether one handler's reserved part of the buffer is free. */
  get hasRoom(): boolean {
    const reserved = Math.max(1, Math.floor(this.#maxMessages / (2 * this.#concurrency)));
    return this.#maxMessages - this.#leases.count >= reserved && this.#leases.bytes < this.#maxBytes;
  }

  /** The `flowControl` field of the next pull. */
  get request(): { buffer: number; concurrency: number } {
    // The last quarter of the bytes is the room that a pull needs for its response.
    const fitting = Math.floor((this.#maxBytes * 0.75) / this.#messageBytes);
    return { buffer: Math.max(1, Math.min(this.#maxMessages, fitting)), concurrency: this.#concurrency };
  }

  /** Precedes the queueing of a response's messages. */
  noteSizes(leases: Lease[]): void {
    if (leases.length > 0 && this.#leases.count === 0) this.#messageBytes = 1;
    const totals = new Map<number, { bytes: number; count: number }>();
    for (const { message, bytes } of leases) {
      const total = totals.get(message.partition) ?? { bytes: 0, count: 0 };
      total.bytes += bytes;
      total.count++;
      totals.set(message.partition, total);
    }
    for (const { bytes, count } of totals.values()) this.#messageBytes = Math.max(this.#messageBytes, bytes / count);
  }
}

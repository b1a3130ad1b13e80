import type { Leases } from "./leases.js";

/**
 * Has the coordinator limit each key of a member with several handlers, as internal/session/flow.go does. A slow key then
 * cannot fill the buffer, and the member must keep pulling for the others while most of it is in use.
 */
export class KeyFlowControl {
  /** The messages of a key after whose acks the coordinator refills it, as of the last pull. */
  reservedMessages = 1;
  readonly #leases: Leases;
  readonly #handlers: number;
  readonly #batchSize: number;
  readonly #maxMessages: number;
  readonly #maxBytes: number;

  constructor(leases: Leases, concurrency: number, batchSize: number, maxMessages: number, maxBytes: number) {
    this.#leases = leases;
    this.#handlers = Math.min(concurrency, maxMessages);
    this.#batchSize = batchSize;
    this.#maxMessages = maxMessages;
    this.#maxBytes = maxBytes;
  }

  /** Reports whether the free part of the buffer is worth a pull. */
  get hasRoom(): boolean {
    const worthwhile = Math.max(1, Math.floor(this.#maxMessages / (2 * this.#handlers)));
    return this.#maxMessages - this.#leases.count >= worthwhile && this.#leases.bytes < this.#maxBytes;
  }

  /** Returns the `flowControl` field of a pull that is being sent. `share` is what one handler may have. */
  request(share: number): { buffer: number; concurrency: number } {
    // A few keys whose handlers hang must leave room in the buffer.
    const ceiling = Math.max(Math.floor(this.#maxMessages / 4), 2 * Math.min(this.#batchSize, this.#maxMessages));
    // The coordinator refills a key at half of its limit.
    const keyLimit = Math.min(2 * share, ceiling);
    this.reservedMessages = Math.max(1, Math.floor(keyLimit / 2));
    return { buffer: keyLimit * this.#handlers, concurrency: this.#handlers };
  }
}

// The same as internal/session/pull_size.go, which gives the reasons.

import type { PullResponse } from "./api.js";
import { messageBytes } from "./leases.js";

const pullMs = 2500;
const firstBytes = 256 << 10;
const minBytes = 64 << 10;
const maxBytes = 4 << 20;
const maxDoublings = 4;

/** Adapts the size and the timeout of pulls to the link. */
export class PullSize {
  /** As many bytes as the link carries in `pullMs`. */
  limit = firstBytes;
  /** The last response reached its limit, so the next pull will not wait for messages. */
  #wasFull = false;
  #doublings = 0;

  /** Returns the timeout of the next pull. A single message can be too large for the usual one. */
  timeoutMs(waitMs: number, attemptMs: number): number {
    return waitMs + attemptMs * 2 ** this.#doublings;
  }

  /** Measures the link by a response, and the time since its request. */
  received(bytes: number, tookMs: number, timeoutMs: number): void {
    if (tookMs < timeoutMs / 4) this.#doublings = Math.max(this.#doublings - 1, 0);
    const mayHaveWaited = !this.#wasFull;
    this.#wasFull = bytes >= this.limit / 2; // the broker can stop there although it has more
    if (!this.#wasFull) return;
    const carried = Math.floor((bytes * pullMs) / tookMs);
    this.limit = Math.min(Math.max(carried, mayHaveWaited ? this.limit : minBytes), maxBytes);
  }

  /** Allows more time and starts small again. It reports whether the response may be too large to ask for again. */
  timedOut(reason = ""): boolean {
    this.#doublings = Math.min(this.#doublings + 1, maxDoublings);
    if (reason) return false; // the node has waited for a leader until the deadline
    const wasLarge = this.limit > firstBytes;
    this.limit = Math.min(this.limit, firstBytes);
    return wasLarge;
  }
}

/** Returns the size of a response's messages, as its limit counts them. */
export function responseBytes({ messages }: PullResponse): number {
  return messages.reduce((bytes, message) => bytes + messageBytes(message), 0);
}

import type { Lease } from "./leases.js";

export const maxOffsetsPerRequest = 5000;

/** Holds the acks that the broker has not confirmed, and chooses those of the next request. */
export class AckQueue {
  pending: Lease[] = [];
  /**
   * Limits the next request to the lowest offset of each partition. It follows a throttled request, whose result does
   * not say which offsets were applied, so that those would otherwise stay queued.
   */
  #lowestOnly = false;
  /**
   * The generation of which nothing was accepted last. A request has one generation, and the message at the cursor
   * may belong to another, so the generations take turns.
   */
  #throttled = 0n;

  /** Returns the acks of the next request: the lowest offsets of the oldest generation whose turn it is. */
  next(): Lease[] {
    const generations = [...new Set(this.pending.map((lease) => lease.generation))].sort((a, b) => Number(a - b));
    const generation = generations.find((other) => other > this.#throttled) ?? generations[0];
    const named = new Set<number>();
    return this.pending
      .filter((lease) => lease.generation === generation)
      .sort((a, b) => Number(a.message.offset - b.message.offset))
      .filter(({ message: { partition } }) => {
        const lowest = !named.has(partition);
        named.add(partition);
        return lowest || !this.#lowestOnly;
      })
      .slice(0, maxOffsetsPerRequest);
  }

  /**
   * Records the outcome of a request. Acks that are not done stay in the queue. It returns true if the broker
   * accepts nothing for now, so that only a new ack is worth sending before the backoff ends.
   */
  settle(done: Lease[], throttled: Lease[]): boolean {
    const removed = new Set(done);
    this.pending = this.pending.filter((lease) => !removed.has(lease));
    const stalled = throttled.length > 0 && this.#lowestOnly && done.length === 0;
    this.#lowestOnly = throttled.length > 0 && !this.#lowestOnly;
    if (stalled) this.#throttled = throttled[0]!.generation;
    else if (throttled.length === 0) this.#throttled = 0n;
    return stalled;
  }
}

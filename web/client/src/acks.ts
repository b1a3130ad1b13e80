import type { Lease } from "./leases.js";

export const maxOffsetsPerRequest = 5000;

/**
 * Holds the acks that the broker has not confirmed, and chooses those of the next request.
 *
 * The broker limits the acks ahead of a cursor, and accepts or throttles all of a partition's acks in a
 * request. After a throttled request, only the lowest ack of each partition is sent, which may move the cursor.
 */
export class AckQueue {
  pending: Lease[] = [];
  #perPartition = maxOffsetsPerRequest;
  /** Acks that were throttled although they were the only ones of their partition. */
  readonly #throttledAlone = new WeakSet<Lease>();

  /** Returns the acks of the next request: the lowest offsets of the oldest generation. */
  next(): Lease[] {
    const generation = this.pending[0]?.generation;
    const counts = new Map<number, number>();
    return this.pending
      .filter((lease) => lease.generation === generation)
      .sort((a, b) => Number(a.message.offset - b.message.offset))
      .filter(({ message: { partition } }) => {
        const count = (counts.get(partition) ?? 0) + 1;
        counts.set(partition, count);
        return count <= this.#perPartition;
      })
      .slice(0, maxOffsetsPerRequest);
  }

  /** Records the outcome of a request. Acks that are not done stay in the queue. */
  settle(done: Lease[], throttled: Lease[]): void {
    const removed = new Set(done);
    this.pending = this.pending.filter((lease) => !removed.has(lease));
    if (this.#perPartition === 1) for (const lease of throttled) this.#throttledAlone.add(lease);
    this.#perPartition = throttled.length > 0 ? 1 : Math.min(this.#perPartition * 2, maxOffsetsPerRequest);
  }

  /** Reports whether the next request has an ack that was not throttled alone, and so need not wait. */
  hasUntried(): boolean {
    return this.next().some((lease) => !this.#throttledAlone.has(lease));
  }
}

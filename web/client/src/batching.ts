import { timestampMs } from "@bufbuild/protobuf/wkt";
import { monotonicNow } from "./clock.js";
import type { Lease } from "./leases.js";
import type { Member } from "./member.js";
import type { BatchOptions } from "./options.js";

/** Forms batches from a member's buffer. Where the subscription keeps an order, a partition is in one at a time. */
export class Batching {
  readonly #member: Member;
  readonly #options: Required<BatchOptions>;
  /** When each lease stops waiting, by `performance.now`. */
  readonly #due = new WeakMap<Lease, number>();

  constructor(member: Member, options: Required<BatchOptions>) {
    this.#member = member;
    this.#options = options;
  }

  /** Returns the name of the messages that must not be in two batches at once. */
  lane(lease: Lease): string {
    return this.#member.leases.ordering === "none" ? lease.group : `${lease.message.partition}`;
  }

  /** Returns the time for which the messages of the lanes that are not busy may still wait for more. */
  delayMs(busy: ReadonlyMap<string, unknown>): number {
    if (this.#options.waitMs === 0) return 0;
    let count = 0;
    let due = Infinity;
    for (const queue of this.#member.leases.queued()) {
      const [first] = queue;
      if (busy.has(this.lane(first!))) continue;
      count += queue.size;
      if (count >= this.#options.batchSize) return 0;
      due = Math.min(due, this.#dueAt(first!));
    }
    return due - monotonicNow();
  }

  /** Takes the messages of the next batch, sorted by partition and offset. */
  take(busy: ReadonlyMap<string, unknown>): Lease[] {
    const maxLanes = this.#maxLanes(busy);
    const lanes = new Set<string>();
    const isOrdered = this.#member.leases.isOrdered;
    let hasRetry = false;
    const batch: Lease[] = [];
    const isWanted = (lease: Lease) => {
      if (batch.length >= this.#member.batchLimit(lease)) return false;
      const lane = this.lane(lease);
      // An ordered redelivery stays apart from other partitions. They would otherwise fail in step with a poison
      // message, until their own first messages are dead letters too.
      const isMixed = lanes.size > (lanes.has(lane) ? 1 : 0);
      if (isOrdered && isMixed && (hasRetry || lease.message.attempt > 1)) return false;
      return lanes.has(lane) || (lanes.size < maxLanes && !busy.has(lane));
    };
    let limit = this.#options.batchSize;
    while (batch.length < limit) {
      const lease = this.#member.take(isWanted);
      if (!lease) break;
      batch.push(lease);
      limit = Math.min(limit, this.#member.batchLimit(lease));
      hasRetry ||= lease.message.attempt > 1;
      lanes.add(this.lane(lease));
    }
    return batch.sort(({ message: a }, { message: b }) => a.partition - b.partition || Number(a.offset - b.offset));
  }

  /**
   * Leaves each handler its share of the partitions, unless the application has asked for full batches. With a handler
   * for each partition, a slow batch then delays only its own.
   */
  #maxLanes(busy: ReadonlyMap<string, unknown>): number {
    const { leases } = this.#member;
    if (this.#options.waitMs > 0 || leases.ordering === "none") return Infinity;
    const lanes = new Set(busy.keys());
    for (const [first] of leases.queued()) lanes.add(this.lane(first!));
    return Math.ceil(lanes.size / this.#options.concurrency);
  }

  /**
   * The wait counts from the publication: the broker can hold back further messages until these are acked, and a
   * backlog would then wait anew for every few of them.
   */
  #dueAt(lease: Lease): number {
    let due = this.#due.get(lease);
    if (due === undefined) {
      const { appendTime } = lease.message;
      const ageMs = appendTime ? Math.max(0, Date.now() - timestampMs(appendTime)) : 0; // the broker can be ahead
      due = monotonicNow() + this.#options.waitMs - ageMs;
      this.#due.set(lease, due);
    }
    return due;
  }
}

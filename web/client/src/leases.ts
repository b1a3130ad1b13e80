import type { PulledMessage, PullResponse } from "./api.js";
import { keyHash } from "./hash.js";

export type Ordering = "partition" | "key" | "none";

/** One delivery of a message to this member. */
export interface Lease {
  readonly message: PulledMessage;
  readonly generation: bigint;
  /** Messages of one group are processed in order, and a nack also redelivers the group's later messages. */
  readonly group: string;
  readonly bytes: number;
  /** Absent unless the message keeps the order of its key. */
  readonly pull?: Pulled | undefined;
}

/** The pull that delivered a lease. */
export interface Pulled {
  /** Counts the member's responses from 1. */
  readonly number: number;
  /** When its first attempt was sent, by `now` in clock.ts. The lease began after that. */
  readonly sentAt: number;
}

interface Partition {
  held: Map<bigint, Lease>;
  /** Deliveries of lower generations are invalid. */
  fence: bigint;
  /** In ordered mode, the offset after the last message received, and that message's generation. */
  position?: { next: bigint; generation: bigint };
  /** The offset and generation at which `continues` last found a gap. */
  gap?: string;
}

export const positionKey = ({ message }: Lease) => `${message.partition}@${message.offset}`;

/** Tracks the messages that a member has received and has not yet acked or nacked. It does no I/O. */
export class Leases {
  ordering: Ordering = "partition";
  count = 0;
  bytes = 0;
  /** The `positionKey`s of the acks that the broker may not have had when it made the current response. */
  acking = new Set<string>();
  readonly #partitions = new Map<number, Partition>();
  /** The leases that `take` has not returned yet, by group. No queue is empty. */
  readonly #queues = new Map<string, Set<Lease>>();

  get hasQueued(): boolean {
    return this.#queues.size > 0;
  }

  all(): Lease[] {
    return [...this.#partitions.values()].flatMap(({ held }) => [...held.values()]);
  }

  holds(lease: Lease): boolean {
    return this.#partition(lease.message.partition).held.get(lease.message.offset) === lease;
  }

  parse({ messages, generation }: PullResponse, pulled?: Pulled): Lease[] {
    return messages.map((message) => {
      let bytes = message.key.length + message.payload.length;
      for (const [name, value] of Object.entries(message.attributes)) bytes += name.length + value.length;
      const pull = this.ordering === "key" && message.key.length > 0 ? pulled : undefined;
      return { message, generation, group: this.#group(message), bytes, pull };
    });
  }

  /**
   * Reports whether an ordered response continues each of its partitions. If not, the caller pulls again from
   * the cursors. A gap that appears a second time is accepted, because filters and earlier acks leave real gaps.
   */
  continues(leases: Lease[]): boolean {
    let continues = true;
    for (const [i, { message, generation }] of leases.entries()) {
      if (leases[i - 1]?.message.partition === message.partition) continue;
      const partition = this.#partition(message.partition);
      if (partition.position?.generation === generation && message.offset <= partition.position.next) continue;
      const gap = `${message.offset}/${generation}`;
      continues &&= gap === partition.gap;
      partition.gap = gap;
    }
    return continues;
  }

  /**
   * Releases the partitions in which an ordered response steps back to a new generation, but not as far as the first
   * held message, and reports whether there were any. The caller then pulls again from the cursors: the generation
   * also rises for other partitions, so the response may only continue a repetition instead of following a seek.
   */
  releaseSteppedOver(leases: Lease[]): boolean {
    let found = false;
    for (const [i, { message, generation }] of leases.entries()) {
      if (leases[i - 1]?.message.partition === message.partition) continue;
      const partition = this.#partition(message.partition);
      const { position, held } = partition;
      const stepsBack = position && generation > position.generation && message.offset < position.next;
      const [firstHeld] = held.keys();
      if (!stepsBack || firstHeld === undefined || firstHeld >= message.offset) continue;
      this.#releaseIf(partition, () => true);
      partition.position = undefined;
      found = true;
    }
    return found;
  }

  /**
   * Reports whether an ordered response of a new generation repeats a message whose ack it may predate. The caller then
   * pulls again: unless a seek has fenced it, that ack would end the repetition halfway, and leave keys at old values.
   */
  repeatsAcked(leases: Lease[]): boolean {
    const isNewGeneration = ({ message, generation }: Lease) =>
      this.#partition(message.partition).position?.generation !== generation;
    return (
      this.acking.size > 0 && leases.some((lease) => isNewGeneration(lease) && this.acking.has(positionKey(lease)))
    );
  }

  /** Queues a lease unless it is a repeat or is fenced, and reports whether it did. */
  add(lease: Lease): boolean {
    const { message, generation } = lease;
    const partition = this.#partition(message.partition);
    if (generation < partition.fence) return false;
    if (this.ordering === "partition") {
      if (partition.position && message.offset < partition.position.next) {
        // Within a generation, a step back repeats messages after a failover. Otherwise it may be a seek.
        if (generation !== partition.position.generation) this.#releaseIf(partition, () => true);
        else if (partition.held.has(message.offset) || this.acking.has(positionKey(lease))) return false;
        // The position passed this message without receiving it. The broker delivers the later ones again too.
        else this.releaseFrom(lease);
      }
      partition.position = { next: message.offset + 1n, generation };
    } else {
      const previous = partition.held.get(message.offset);
      if (previous?.message.delivery === message.delivery) return false;
      if (previous || message.attempt > 1) this.releaseFrom(lease);
    }
    partition.held.set(message.offset, lease);
    this.#queues.set(lease.group, (this.#queues.get(lease.group) ?? new Set<Lease>()).add(lease));
    this.count++;
    this.bytes += lease.bytes;
    return true;
  }

  /** Returns the next lease of a group that may start it. Groups take turns. */
  take(mayStart: (lease: Lease) => boolean): Lease | undefined {
    for (const [group, queue] of this.#queues) {
      const [lease] = queue;
      if (!mayStart(lease!)) continue;
      queue.delete(lease!);
      this.#queues.delete(group);
      if (queue.size > 0) this.#queues.set(group, queue);
      return lease;
    }
    return undefined;
  }

  /** Returns the leases that `take` has not returned yet, by group. */
  queued(): Iterable<ReadonlySet<Lease>> {
    return this.#queues.values();
  }

  /** Makes a taken lease the next of its group again, if it is still held. */
  requeue(lease: Lease): void {
    if (this.holds(lease)) this.#queues.set(lease.group, new Set([lease, ...(this.#queues.get(lease.group) ?? [])]));
  }

  isQueued(lease: Lease): boolean {
    return this.#queues.get(lease.group)?.has(lease) ?? false;
  }

  /** Forgets a lease, and reports whether it was held. */
  release(lease: Lease): boolean {
    if (!this.holds(lease)) return false;
    this.#partition(lease.message.partition).held.delete(lease.message.offset);
    const queue = this.#queues.get(lease.group);
    if (queue?.delete(lease) && queue.size === 0) this.#queues.delete(lease.group);
    this.count--;
    this.bytes -= lease.bytes;
    return true;
  }

  /** Forgets and returns the leases of a message and the rest of its group, which the broker redelivers together. */
  releaseFrom({ message, group }: Lease): Lease[] {
    const partition = this.#partition(message.partition);
    if (partition.position) partition.position.next = message.offset;
    return this.#releaseIf(partition, (other) => other.group === group && other.message.offset >= message.offset);
  }

  /** Forgets the leases of an ordered partition, which is then pulled again from its cursor. */
  releasePartition(number: number): void {
    const partition = this.#partition(number);
    this.#releaseIf(partition, () => true);
    partition.position = undefined;
  }

  /** Invalidates a partition's deliveries below a generation, after a seek or a change of owner. */
  fence(number: number, generation: bigint): void {
    const partition = this.#partition(number);
    if (generation <= partition.fence) return;
    partition.fence = generation;
    this.#releaseIf(partition, (lease) => lease.generation < generation);
    if (partition.position && partition.position.generation < generation) partition.position = undefined;
  }

  clear(): void {
    this.#partitions.clear();
    this.#queues.clear();
    this.count = this.bytes = 0;
  }

  #releaseIf(partition: Partition, test: (lease: Lease) => boolean): Lease[] {
    return [...partition.held.values()].filter((lease) => test(lease) && this.release(lease));
  }

  #group({ partition, offset, key }: PulledMessage): string {
    if (this.ordering === "partition") return `${partition}`;
    // The broker distinguishes keys by the upper half of their hash.
    return this.ordering === "key" && key.length > 0 ? `${partition}#${keyHash(key) >> 32n}` : `${partition}@${offset}`;
  }

  #partition(number: number): Partition {
    let partition = this.#partitions.get(number);
    if (!partition) this.#partitions.set(number, (partition = { held: new Map(), fence: 0n }));
    return partition;
  }
}

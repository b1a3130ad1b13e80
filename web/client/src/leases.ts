import type { PulledMessage, PullResponse } from "./api.js";
import type { BatchLimit } from "./batch-limit.js";
import { keyHash } from "./hash.js";

export type Ordering = "partition" | "key" | "none";

/** One delivery of a message to this member. */
export interface Lease {
  readonly message: PulledMessage;
  readonly generation: bigint;
  /** Messages of one group are processed in order, and a nack also redelivers the group's later messages. */
  readonly group: string;
  readonly bytes: number;
  /** When its response arrived, by `now` in clock.ts. */
  readonly receivedAt: number;
  batchLimit: BatchLimit;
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

/** How far a member has come in a partition. Only the fence applies in shared mode. */
export interface Position {
  /** Deliveries of lower generations are invalid. */
  fence: bigint;
  /** The end of what was accepted under this fence. Each message below it is held, or its ack is queued or done. */
  received: bigint;
  /** The sequence of the last nack, until the pulls restart. */
  nackSequence: bigint;
}

interface Partition extends Position {
  held: Map<bigint, Lease>;
}

export const positionKey = ({ message }: Lease) => `${message.partition}@${message.offset}`;

export function messageBytes({ key, payload, attributes }: PulledMessage): number {
  let bytes = key.length + payload.length;
  for (const name in attributes) bytes += name.length + attributes[name]!.length;
  return bytes;
}

/** Tracks the messages that a member has received and has not yet acked or nacked. It does no I/O. */
export class Leases {
  ordering: Ordering = "partition";
  count = 0;
  bytes = 0;
  /** The number of leases that `take` has not returned yet. */
  queuedCount = 0;
  readonly #partitions = new Map<number, Partition>();
  /** The leases that `take` has not returned yet, by group. No queue is empty. */
  readonly #queues = new Map<string, Set<Lease>>();

  get hasQueued(): boolean {
    return this.#queues.size > 0;
  }

  /** Reports whether the subscription is in ordered mode, where members own partitions. */
  get isOrdered(): boolean {
    return this.ordering === "partition";
  }

  all(): Lease[] {
    return [...this.#partitions.values()].flatMap(({ held }) => [...held.values()]);
  }

  holds(lease: Lease): boolean {
    return this.#partition(lease.message.partition).held.get(lease.message.offset) === lease;
  }

  parse({ messages, generation }: PullResponse, pulled?: Pulled, receivedAt = 0): Lease[] {
    return messages.map((message) => {
      const bytes = messageBytes(message);
      const pull = this.ordering === "key" && message.key.length > 0 ? pulled : undefined;
      return { message, generation, group: this.#group(message), bytes, receivedAt, batchLimit: "none", pull };
    });
  }

  position(partition: number): Position {
    return this.#partition(partition);
  }

  positions(): ReadonlyMap<number, Position> {
    return this.#partitions;
  }

  /** Queues a lease unless it is a repeat or is fenced, and reports whether it did. */
  add(lease: Lease): boolean {
    const { message, generation } = lease;
    const partition = this.#partition(message.partition);
    if (generation < partition.fence) return false;
    if (this.isOrdered) {
      if (message.offset < partition.received) return false;
      partition.received = message.offset + 1n;
    } else {
      const previous = partition.held.get(message.offset);
      if (previous?.message.delivery === message.delivery) return false;
      if (previous || message.attempt > 1) this.releaseFrom(lease);
    }
    partition.held.set(message.offset, lease);
    this.#queues.set(lease.group, (this.#queues.get(lease.group) ?? new Set<Lease>()).add(lease));
    this.count++;
    this.queuedCount++;
    this.bytes += lease.bytes;
    return true;
  }

  /** Returns the next lease of a group that may start it. Groups take turns. */
  take(mayStart: (lease: Lease) => boolean): Lease | undefined {
    for (const [group, queue] of this.#queues) {
      const [lease] = queue;
      if (!mayStart(lease!)) continue;
      queue.delete(lease!);
      this.queuedCount--;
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
    if (!this.holds(lease)) return;
    if (!this.isQueued(lease)) this.queuedCount++;
    this.#queues.set(lease.group, new Set([lease, ...(this.#queues.get(lease.group) ?? [])]));
  }

  isQueued(lease: Lease): boolean {
    return this.#queues.get(lease.group)?.has(lease) ?? false;
  }

  /** Forgets a lease, and reports whether it was held. */
  release(lease: Lease): boolean {
    if (!this.holds(lease)) return false;
    this.#partition(lease.message.partition).held.delete(lease.message.offset);
    const queue = this.#queues.get(lease.group);
    const wasQueued = queue?.delete(lease);
    if (wasQueued) this.queuedCount--;
    if (queue?.size === 0) this.#queues.delete(lease.group);
    this.count--;
    this.bytes -= lease.bytes;
    return true;
  }

  /** Forgets and returns the leases of a message and the rest of its group, which the broker redelivers together. */
  releaseFrom({ message, group }: Lease): Lease[] {
    const partition = this.#partition(message.partition);
    partition.received = message.offset;
    return this.#releaseIf(partition, (other) => other.group === group && other.message.offset >= message.offset);
  }

  /**
   * Forgets the leases of an ordered partition. The acked messages before them remain received: if they were handled
   * again, their ack could end the repetition halfway, and leave keys at old values.
   */
  releasePartition(number: number): void {
    const [first] = this.#partition(number).held.values();
    if (first) this.releaseFrom(first);
  }

  /** Invalidates a partition's deliveries below a generation, after a seek or a change of owner. */
  fence(number: number, generation: bigint): void {
    const partition = this.#partition(number);
    if (generation <= partition.fence) return;
    partition.fence = generation;
    // All messages of an ordered partition have one fence, whatever their generations.
    this.#releaseIf(partition, (lease) => this.isOrdered || lease.generation < generation);
    partition.received = 0n;
  }

  /** Forgets all leases. */
  clear(): void {
    for (const [number, { held }] of this.#partitions) {
      if (this.isOrdered) this.releasePartition(number);
      else for (const lease of held.values()) this.release(lease);
    }
  }

  #releaseIf(partition: Partition, test: (lease: Lease) => boolean): Lease[] {
    return [...partition.held.values()].filter((lease) => test(lease) && this.release(lease));
  }

  #group({ partition, offset, key }: PulledMessage): string {
    if (this.isOrdered) return `${partition}`;
    // The broker distinguishes keys by the upper half of their hash.
    return this.ordering === "key" && key.length > 0 ? `${partition}#${keyHash(key) >> 32n}` : `${partition}@${offset}`;
  }

  #partition(number: number): Partition {
    let partition = this.#partitions.get(number);
    if (!partition) {
      partition = {
        held: new Map(),
        fence: 0n,
        received: 0n,
        nackSequence: 0n,
      };
      this.#partitions.set(number, partition);
    }
    return partition;
  }
}

import { durationMs } from "@bufbuild/protobuf/wkt";
import type { AssignedPartition, Assignment } from "./api.js";
import { positionKey, type Lease, type Leases } from "./leases.js";

export interface Report {
  generation: bigint;
  stalePartitions: number[];
  released: bigint[];
}

/** A heartbeat as it was sent. Times in this file are those of `now` in clock.ts. */
export interface Heartbeat {
  sentAt: number;
  leases: Lease[];
  report: Report;
}

/** The state of one partition. Only the fence and the running messages apply in shared mode. */
interface Partition {
  readonly number: number;
  readonly running: Set<Lease>;
  /** Deliveries of lower generations no longer count. */
  fence: bigint;
  /** The deadline of key-ordered handlers whose messages are below the fence. */
  staleUntil: number;
  /** The generation of the last message received. */
  received: bigint;
  isOwned: boolean;
  /** The last announcement was a gain. */
  isAnnounced: boolean;
}

interface Handover {
  id: bigint;
  movesAt: number;
  /** The coordinator has responded to the release. */
  isReleased: boolean;
}

/**
 * Tracks a member's right to handle messages. It does no I/O. Where the subscription keeps an order, no other
 * member gets a running message's key before its `deadline`.
 */
export class Ownership {
  /** No message starts from then on, until a heartbeat confirms the session. */
  validUntil = -Infinity;
  /** The last heartbeat that confirmed the session named the leases of this many pull responses. */
  confirmedPulls = 0;
  /** How long a lease lasts at least. */
  validForMs = 0;
  /** The next heartbeat does not wait for its interval. */
  needsHeartbeat = false;
  /** No message starts during a pause. Like the next field, this is as of the last assignment. */
  isPaused = false;
  /** The broker takes messages back without using an attempt. */
  acceptsUnstarted = false;

  readonly #leases: Leases;
  readonly #onChange: (partition: number, isGained: boolean) => void;
  readonly #partitions = new Map<number, Partition>();
  readonly #handovers = new Map<number, Handover>();
  /** Running messages that another member may have by now. */
  readonly #lost = new WeakSet<Lease>();
  /** The positions of the messages that an operator has skipped, as of the last assignment. */
  #skipped = new Set<string>();
  #generation = 0n;
  /** The highest generation for which an assignment was requested or received. */
  #prompted = 0n;
  /** The leases of this many pull responses may have ended together with an earlier one of their key. */
  #doubtedPulls = 0;

  constructor(leases: Leases, onChange: (partition: number, isGained: boolean) => void) {
    this.#leases = leases;
    this.#onChange = onChange;
  }

  /** Asks for the assignment when a pull shows that it has changed. */
  noteGeneration(generation: bigint): void {
    if (generation <= this.#prompted) return;
    this.#prompted = generation;
    this.#skipped.clear(); // a seek can bring them back
    this.needsHeartbeat = true;
  }

  /** Precedes the messages of an ordered partition. */
  expect(number: number): void {
    // The last assignment did not have this partition, so only a later generation can have brought it.
    if (!this.#partitions.has(number)) this.fence(number, this.#generation + 1n);
  }

  /** Queues a pulled message. In ordered mode, it can arrive before an assignment has named its partition. */
  receive(lease: Lease): void {
    if (!this.#leases.isOrdered) {
      this.#leases.add(lease);
      return;
    }
    if (!this.#leases.add(lease)) return;
    const partition = this.#partition(lease.message.partition);
    partition.received = lease.generation;
    partition.isOwned = true;
    this.#announce(partition);
  }

  /** The queued messages of a moving partition stay in the buffer, because the handover can be called off. */
  isMoving(partition: number): boolean {
    return this.#handovers.has(partition);
  }

  get hasHandovers(): boolean {
    return this.#handovers.size > 0;
  }

  start(lease: Lease): void {
    const { ordering } = this.#leases;
    const keepsOrder = ordering === "partition" || (ordering === "key" && lease.message.key.length > 0);
    if (keepsOrder) this.#partition(lease.message.partition).running.add(lease);
  }

  stop(lease: Lease): void {
    const partition = this.#partition(lease.message.partition);
    if (!partition.running.delete(lease)) return;
    this.#lost.delete(lease);
    // The coordinator may be waiting for this handler.
    if (lease.generation < partition.fence && !hasStaleHandler(partition)) this.needsHeartbeat = true;
    this.#announce(partition);
  }

  isSkipped(lease: Lease): boolean {
    return this.#skipped.size > 0 && this.#skipped.has(positionKey(lease));
  }

  /** Reports whether a key-ordered message must not start until a heartbeat has named it. */
  isInDoubt({ pull }: Lease): boolean {
    return pull !== undefined && pull.number > this.confirmedPulls && pull.number <= this.#doubtedPulls;
  }

  /** Returns when a message's handler must stop. Any response can move that time in either direction. */
  deadline(lease: Lease): number {
    const partition = this.#partition(lease.message.partition);
    if (this.isSkipped(lease)) return -Infinity;
    if (!partition.running.has(lease)) return Infinity;
    if (this.#lost.has(lease)) return -Infinity;
    if (this.#leases.isOrdered) {
      return Math.min(this.validUntil, this.#handovers.get(partition.number)?.movesAt ?? Infinity);
    }
    if (this.#leases.holds(lease)) return Math.min(this.validUntil, this.unconfirmedEnd(lease));
    return lease.generation < partition.fence ? Math.min(this.validUntil, partition.staleUntil) : -Infinity;
  }

  /**
   * Returns the earliest end of a key-ordered lease that no heartbeat has named yet, and Infinity for any other. Its
   * response may have been delayed, so that a later heartbeat says nothing about it.
   */
  unconfirmedEnd({ pull }: Lease): number {
    return pull && pull.number > this.confirmedPulls ? pull.sentAt + this.validForMs : Infinity;
  }

  /** Invalidates a partition's deliveries below a generation. */
  fence(number: number, generation: bigint): void {
    this.#leases.fence(number, generation);
    const partition = this.#partition(number);
    if (generation <= partition.fence) return;
    // The seek came after the last confirmed heartbeat, and the coordinator waits at least that long from then.
    if (!hasStaleHandler(partition)) partition.staleUntil = this.validUntil;
    partition.fence = generation;
  }

  /** Follows an ack that came after a seek or a move. The next assignment says which it was. */
  ackFenced(number: number, generation: bigint): void {
    this.fence(number, generation + 1n);
    this.needsHeartbeat = true;
  }

  endSession(): void {
    this.#leases.clear();
    this.validUntil = -Infinity;
    for (const partition of this.#partitions.values()) {
      for (const lease of partition.running) this.#lost.add(lease);
      this.#lose(partition, 0n);
    }
  }

  /** `isFlushed` says whether all acks and nacks of a partition have their responses. */
  report(isFlushed: (partition: number) => boolean): Report {
    return {
      generation: this.#generation,
      stalePartitions: [...this.#partitions.values()].filter(hasStaleHandler).map(({ number }) => number),
      released: this.#finishedHandovers(isFlushed).map(({ id }) => id),
    };
  }

  /** Returns the partitions with a running handler or an unanswered ack or nack. */
  busyPartitions(isFlushed: (partition: number) => boolean): number[] {
    const isBusy = ({ number, running }: Partition) => running.size > 0 || !isFlushed(number);
    return [...this.#partitions.values()].filter(isBusy).map(({ number }) => number);
  }

  /** Reports whether a heartbeat would let a partition move. */
  hasRelease(isFlushed: (partition: number) => boolean): boolean {
    return this.#finishedHandovers(isFlushed).some(({ isReleased }) => !isReleased);
  }

  /** Acts on a heartbeat's response. */
  assign(assignment: Assignment, heartbeat: Heartbeat): void {
    this.#generation = assignment.generation;
    this.#skipped = positionsOf(assignment.skipped);
    this.isPaused = assignment.paused;
    this.acceptsUnstarted = assignment.acceptsUnstarted;
    if (assignment.generation > this.#prompted) this.#prompted = assignment.generation;
    if (this.#leases.isOrdered) this.#assignOrdered(assignment, heartbeat);
    else this.#assignShared(assignment, heartbeat);
  }

  #assignShared({ partitions, expired, validFor }: Assignment, heartbeat: Heartbeat): void {
    const isKeyOrdered = this.#leases.ordering === "key";
    for (const { partition, fence } of partitions) this.fence(partition, fence);
    // After a seek, the coordinator waits for the report.
    if (isKeyOrdered && partitions.length > 0) this.needsHeartbeat = true;
    if (expired.length === 0) return;

    const positions = positionsOf(expired);
    // While leases are just ending, the list lacks the later messages of their keys.
    const isListComplete = validFor !== undefined && durationMs(validFor) > 0;
    // Only the deliveries that the heartbeat named: a message may have been delivered again since.
    for (const lease of heartbeat.leases) {
      if (!positions.has(positionKey(lease)) || !this.#leases.holds(lease)) continue;
      // Without an order, a late ack still counts and saves a redelivery.
      if (!isKeyOrdered && !this.#leases.isQueued(lease)) continue;
      if (isListComplete) {
        // After a skip, the rest of the key may have new leases already. Dropped, they would expire and use attempts.
        this.#leases.release(lease);
      } else {
        this.#leases.releaseFrom(lease);
      }
    }
    for (const { pull } of this.#leases.all()) this.#doubtedPulls = Math.max(this.#doubtedPulls, pull?.number ?? 0);
  }

  #assignOrdered({ partitions, generation }: Assignment, heartbeat: Heartbeat): void {
    for (const assigned of partitions) {
      const partition = this.#partition(assigned.partition);
      // A handover would wait for the report of this seek.
      if (partition.isOwned && assigned.fence > heartbeat.report.generation) this.needsHeartbeat = true;
      this.fence(assigned.partition, assigned.fence);
      partition.isOwned = true;
      this.#setHandover(assigned, heartbeat);
      this.#announce(partition);
    }
    const owned = new Set(partitions.map(({ partition }) => partition));
    for (const partition of this.#partitions.values()) {
      if (owned.has(partition.number)) continue;
      this.fence(partition.number, generation + 1n);
      const wasRegained = partition.received > generation;
      if (!wasRegained) this.#lose(partition, generation + 1n);
    }
  }

  #setHandover({ partition, handover: id, timeLeft }: AssignedPartition, { sentAt, report }: Heartbeat): void {
    if (id === 0n) {
      this.#handovers.delete(partition);
      return;
    }
    const known = this.#handovers.get(partition);
    // Each response gives a lower bound.
    const earliest = sentAt + (timeLeft ? durationMs(timeLeft) : 0);
    const movesAt = known?.id === id ? Math.max(known.movesAt, earliest) : earliest;
    this.#handovers.set(partition, { id, movesAt, isReleased: report.released.includes(id) });
  }

  #finishedHandovers(isFlushed: (partition: number) => boolean): Handover[] {
    return [...this.#handovers]
      .filter(([number]) => this.#partition(number).running.size === 0 && isFlushed(number))
      .map(([, handover]) => handover);
  }

  /** Gives up a partition whose deliveries below a generation may be another member's by now. */
  #lose(partition: Partition, below: bigint): void {
    for (const lease of partition.running) if (lease.generation < below) this.#lost.add(lease);
    partition.isOwned = false;
    this.#handovers.delete(partition.number);
    this.#announce(partition);
  }

  /** A partition is gained before its first message can start, and lost when none runs or can start. */
  #announce(partition: Partition): void {
    const isActive = partition.isOwned && !this.isMoving(partition.number);
    const awaitsHandlers = !isActive && partition.running.size > 0;
    if (isActive === partition.isAnnounced || awaitsHandlers) return;
    partition.isAnnounced = isActive;
    this.#onChange(partition.number, isActive);
  }

  #partition(number: number): Partition {
    let partition = this.#partitions.get(number);
    if (!partition) {
      partition = {
        number,
        running: new Set(),
        fence: 0n,
        staleUntil: -Infinity,
        received: 0n,
        isOwned: false,
        isAnnounced: false,
      };
      this.#partitions.set(number, partition);
    }
    return partition;
  }
}

function hasStaleHandler({ running, fence }: Partition): boolean {
  for (const lease of running) if (lease.generation < fence) return true;
  return false;
}

function positionsOf(sets: Assignment["expired"]): Set<string> {
  return new Set(sets.flatMap(({ partition, offsets }) => offsets.map((offset) => `${partition}@${offset}`)));
}

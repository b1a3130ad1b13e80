// The same rules as internal/session/prefetch.go. A held message is waiting until the application is given it. A member
// pulls only while its handlers have capacity for more waiting messages, and gives back those that wait too long.
//
// A batch consumer pulls full batches, but handles the messages of a failed one in smaller batches. Such a message
// takes more of a handler's time, so it is also counted in calls, as in internal/session/batches.go.

import { BatchLimiter } from "./batch-limit.js";
import type { Lease, Leases } from "./leases.js";
import { Estimator, maxWaitMs, needsPull, targetMs, type RunningCall } from "./prefetch.js";

/** How often a member whose handlers are all busy looks for messages to give back. */
export const returnIntervalMs = 500;

/** How the application takes its messages. */
export interface Handlers {
  /** The number of calls at a time. A `for await` loop is one handler. */
  concurrency: number;
  /** The most messages of one call. It is absent unless the handlers take batches. */
  batchSize?: number;
}

/** A call of a handler, or a run of a loop's body. */
export interface HandlerCall extends RunningCall {
  readonly leases: readonly Lease[];
}

/** What the handlers need from the next pull. */
export interface Room {
  /** How many messages to pull now. */
  messages: number;
  /** If none, that can change at this time without any other event. */
  nextDueAt: number;
  /** How many messages one handler may have, running and waiting. */
  share: number;
}

/** The messages of a partition or key, on which one handler at a time can work. */
interface Lane {
  waiting: number;
  running: number;
  /** When its latest running call began. */
  beganAt: number;
}

/** Compares a member's waiting messages with the capacity of its handlers. It does no I/O. */
export class WaitingMessages {
  readonly #leases: Leases;
  readonly #speed: Estimator<HandlerCall>;
  /** It is absent unless the handlers take batches. */
  readonly #limiter: BatchLimiter | undefined;
  readonly #isHeldUp: (partition: number) => boolean;
  #returnAt = -Infinity;
  /** The earliest pull after messages were given back beside an idle handler. An earlier one would get them again. */
  #pullAt = -Infinity;

  /** `isHeldUp` says whether an ordered partition's messages cannot start although a handler is free. */
  constructor(leases: Leases, { concurrency, batchSize }: Handlers, isHeldUp: (partition: number) => boolean) {
    this.#leases = leases;
    this.#speed = new Estimator(concurrency, batchSize ?? 1);
    this.#limiter = batchSize === undefined ? undefined : new BatchLimiter(batchSize);
    this.#isHeldUp = isHeldUp;
  }

  get #hasBatches(): boolean {
    return this.#limiter !== undefined;
  }

  /** Gives the messages of a response their batch limits. */
  noteArrival(leases: readonly Lease[], maxAttempts: number): void {
    if (!this.#limiter) return;
    for (const lease of leases) {
      lease.batchLimit = this.#limiter.limit(lease.message, maxAttempts);
      if (lease.batchLimit !== "none") this.#returnAt = -Infinity; // there may be too many of them
    }
  }

  /** Sizes the next batches by the messages that a call has left unsettled. */
  noteOutcome(leases: readonly Lease[], hasFailed: boolean): void {
    if (hasFailed) this.#limiter?.noteFailure(leases.map(({ message }) => message));
    else this.#limiter?.noteSuccess(leases.filter(({ batchLimit }) => batchLimit !== "none").length);
  }

  batchLimit(lease: Lease): number {
    return this.#limiter?.size(lease.batchLimit) ?? Infinity;
  }

  /** Returns the part of a call that a message with a batch limit takes, and 0 for any other. */
  #smallCalls(lease: Lease): number {
    return 1 / this.batchLimit(lease);
  }

  beginCall(leases: readonly Lease[], time: number): HandlerCall {
    const call: HandlerCall = { beganAt: time, messages: leases.length, leases };
    this.#speed.begin(call);
    return call;
  }

  /** The calls in progress, the oldest first. */
  get calls(): ReadonlySet<HandlerCall> {
    return this.#speed.running;
  }

  endCall(call: HandlerCall, time: number): void {
    this.#speed.end(call, time);
    this.#pullAt = -Infinity;
  }

  noteNack(time: number): void {
    this.#speed.fail(time);
  }

  room(time: number): Room {
    const estimate = this.#speed.estimate(time);
    const { capacity, share, calls, nextDueAt } = estimate;
    if (time < this.#pullAt) return { messages: 0, nextDueAt: this.#pullAt, share };
    if (this.#hasEnoughSmallBatches(calls)) return { messages: 0, nextDueAt, share };
    const { waiting, hasFewLanes } = this.#countStartable(time, share);
    // The prefetch of a few long keys never runs down, and gives the other handlers nothing to start.
    const needsOtherKeys = hasFewLanes && waiting < capacity;
    return { messages: needsOtherKeys || needsPull(estimate, waiting) ? capacity - waiting : 0, nextDueAt, share };
  }

  /** Reports whether they alone fill the coming calls of a shared subscription's handlers. */
  #hasEnoughSmallBatches(comingCalls: number): boolean {
    if (!this.#hasBatches || this.#leases.isOrdered || this.#speed.idleHandlers > 0) return false;
    let calls = 0;
    for (const queue of this.#leases.queued()) {
      for (const lease of queue) calls += this.#smallCalls(lease);
    }
    return calls >= comingCalls;
  }

  /**
   * Counts the waiting messages, but at most one handler's share of each partition or key. A blocked one would
   * otherwise use up the capacity of the other handlers. `hasFewLanes` says that they cannot occupy all handlers.
   */
  #countStartable(time: number, share: number): { waiting: number; hasFewLanes: boolean } {
    const { ordering, queuedCount } = this.#leases;
    const isOnlyHandler = this.#speed.handlers === 1;
    if (ordering === "none" || (ordering === "key" && isOnlyHandler))
      return { waiting: queuedCount, hasFewLanes: false };
    let count = 0;
    let lanes = 0;
    for (const { waiting, running, beganAt } of this.#lanes()) {
      const isBlocked = running > 0 && time - beganAt >= targetMs;
      const limit = isBlocked ? 0 : Math.max(0, share - running);
      const startable = isOnlyHandler ? waiting : Math.min(waiting, limit);
      count += startable;
      if (startable > 0) lanes++;
    }
    return { waiting: count, hasFewLanes: lanes < this.#speed.handlers };
  }

  #lanes(): Iterable<Lane> {
    // A partition has one batch at a time.
    const nameOf = (lease: Lease): string | number => (this.#hasBatches ? lease.message.partition : lease.group);
    const lanes = new Map<string | number, Lane>();
    for (const queue of this.#leases.queued()) {
      const [first] = queue;
      if (this.#isHeldUp(first!.message.partition)) continue;
      const lane = lanes.get(nameOf(first!)) ?? { waiting: 0, running: 0, beganAt: -Infinity };
      lane.waiting += queue.size;
      lanes.set(nameOf(first!), lane);
    }
    for (const { leases, beganAt } of this.#speed.running) {
      for (const lease of leases) {
        const lane = lanes.get(nameOf(lease));
        if (!lane) continue;
        lane.running++;
        lane.beganAt = Math.max(lane.beganAt, beganAt);
      }
    }
    return lanes.values();
  }

  /** Returns the messages of a shared subscription that have waited too long, or would, in the order of each key. */
  overdue(time: number): Lease[] {
    if (time < this.#returnAt || !this.#leases.hasQueued) return [];
    const areAllBusy = this.#speed.idleHandlers === 0;
    // With key order, a partition has one batch at a time, so an idle handler does not help its other keys.
    const mayWaitForBatch = this.#hasBatches && this.#leases.ordering === "key" && this.#speed.running.size > 0;
    if (!areAllBusy && !mayWaitForBatch) return [];
    this.#returnAt = time + returnIntervalMs;
    const given = this.#leases.all().filter((lease) => !this.#leases.isQueued(lease));
    const busyPartitions = new Set(given.map(({ message }) => message.partition));
    const blockedPartitions = areAllBusy ? new Set<number>() : this.#partitionsInLongCalls(time);
    const { isStalled, calls } = this.#speed.estimate(time);
    let callsLeft = (calls * maxWaitMs) / targetMs;
    const overdue: Lease[] = [];
    for (const queue of this.#leases.queued()) {
      const [first] = queue;
      const lacksHandler = areAllBusy || busyPartitions.has(first!.message.partition);
      const isBlocked = isStalled || blockedPartitions.has(first!.message.partition);
      // The later messages of a returned key must follow it. A key that is running moves when its handler has ended.
      let isReturned = false;
      for (const lease of queue) {
        callsLeft -= this.#smallCalls(lease);
        const isSurplus = callsLeft < 0 && lease.batchLimit !== "none";
        const isLate = isBlocked || time - lease.receivedAt >= maxWaitMs || isSurplus;
        isReturned ||= lacksHandler && isLate;
        if (isReturned) overdue.push(lease);
      }
    }
    if (overdue.length > 0 && blockedPartitions.size > 0) this.#pullAt = time + targetMs;
    return overdue;
  }

  #partitionsInLongCalls(time: number): Set<number> {
    const longCalls = [...this.#speed.running].filter(({ beganAt }) => time - beganAt >= targetMs);
    return new Set(longCalls.flatMap(({ leases }) => leases.map(({ message }) => message.partition)));
  }
}

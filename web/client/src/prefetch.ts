// The same as the Go package internal/session. A message in a buffer is out of every other member's reach, so the
// amount is a time and not a count: each handler may have `targetMs` of work waiting, by the measured time per message.

/** How much work may wait for each handler. */
export const targetMs = 2000;
/** How long a message may wait for a handler before it is given back. */
export const maxWaitMs = 2 * targetMs;
/** Bounds the prefetch to this many times the measured messages. One quick call says little. */
const growth = 256;
/** Failures are often instant, so each makes room for at most one message, and only for this long. */
const failureWindowMs = 1000;
/** How many failures make room together. */
const maxRecentFailures = 64;

/** A sum of finished calls. */
interface Sample {
  calls: number;
  messages: number;
  /** How many of the messages have failed. */
  failed: number;
  busyMs: number;
}

const emptySample = (): Sample => ({ calls: 0, messages: 0, failed: 0, busyMs: 0 });

/** A handler call in progress. Times in this file are those of `now` in clock.ts. */
export interface RunningCall {
  readonly beganAt: number;
  readonly messages: number;
}

/** What the handlers can take at one moment. */
export interface Estimate {
  /** How many messages may wait for the handlers. */
  capacity: number;
  /** When the capacity next grows by the passing of time, or Infinity. */
  nextDueAt: number;
  /** How many messages one handler may have, running and waiting. */
  share: number;
  /** With fewer waiting messages, a handler would lack a full call. */
  lowMark: number;
  /** How many calls the handlers are expected to begin within `targetMs`, and at least one for each. */
  calls: number;
  /** No handler is expected to take a message within `targetMs`. */
  isStalled: boolean;
}

/**
 * Reports whether a member with that many waiting messages should ask for more. It lets half of its prefetch run down
 * first, so that each pull is worth its cost.
 */
export function needsPull({ capacity, lowMark }: Estimate, waiting: number): boolean {
  return waiting < lowMark || (waiting < capacity && waiting <= capacity / 2);
}

/** Measures a subscriber's handlers. It does no I/O. */
export class Estimator<Call extends RunningCall = RunningCall> {
  readonly handlers: number;
  readonly #batchSize: number;
  readonly #running = new Set<Call>();
  // A sample ends when the handlers have been busy for half of `targetMs`. Idle time therefore forgets nothing.
  #previous: Sample = emptySample();
  #current: Sample = emptySample();
  /** When the latest failures happened, the oldest first. */
  readonly #failedAt: number[] = [];

  constructor(handlers: number, batchSize: number) {
    this.handlers = handlers;
    this.#batchSize = batchSize;
  }

  get running(): ReadonlySet<Call> {
    return this.#running;
  }

  get idleHandlers(): number {
    return Math.max(0, this.handlers - this.#running.size);
  }

  begin(call: Call): void {
    this.#running.add(call);
  }

  /** Notes the end of a call, whether it has succeeded or not. */
  end(call: Call, time: number): void {
    const wasRunning = this.#running.delete(call);
    if (!wasRunning) return;
    this.#current.calls++;
    this.#current.messages += call.messages;
    this.#current.busyMs += time - call.beganAt;
    if (this.#current.busyMs < (targetMs / 2) * this.handlers) return;
    this.#previous = this.#current;
    this.#current = emptySample();
  }

  /** Notes that a message has failed. */
  fail(time: number): void {
    this.#current.failed++;
    if (this.#failedAt.length === maxRecentFailures) this.#failedAt.shift();
    this.#failedAt.push(time);
  }

  estimate(time: number): Estimate {
    const calls = this.#previous.calls + this.#current.calls;
    const messages = this.#previous.messages + this.#current.messages;
    const busyMs = this.#previous.busyMs + this.#current.busyMs;
    const failed = Math.min(this.#previous.failed + this.#current.failed, messages);
    const perMessage = Math.min(targetMs / busyMs, growth / this.handlers);
    const recentFailures = this.#failedAt.filter((failedAt) => time - failedAt < failureWindowMs).length;
    const forFailures = Math.min(failed * perMessage, recentFailures / this.handlers);
    const perHandler = (messages - failed) * perMessage + forFailures;
    const usualCallMs = busyMs / Math.max(calls, 1);
    const { due, nextDueAt } = this.#dueCalls(time, usualCallMs);
    const expectedCalls = Math.min((this.handlers * targetMs) / usualCallMs, growth * calls);

    const idle = this.idleHandlers;
    const hasBatches = this.#batchSize > 1;
    const forIdle = this.#batchSize + perHandler;
    const forDue = hasBatches ? Math.max(perHandler, this.#batchSize) : perHandler;
    return {
      capacity: Math.floor(idle * forIdle + due * forDue),
      nextDueAt,
      share: Math.floor(this.#batchSize + forDue),
      lowMark: (hasBatches ? idle + due : idle) * this.#batchSize,
      calls: Math.max(this.handlers, Math.floor(expectedCalls)),
      isStalled: idle === 0 && due === 0,
    };
  }

  /** Counts the running calls that are expected to end within `targetMs`. */
  #dueCalls(time: number, usualCallMs: number): { due: number; nextDueAt: number } {
    let due = 0;
    let nextDueAt = Infinity;
    for (const { beganAt } of this.#running) {
      const usualEnd = beganAt + usualCallMs;
      // A call that has outlasted the usual time by `targetMs` may take any time, so nothing waits for its handler.
      const isOverdue = time >= usualEnd + targetMs;
      if (time < usualEnd - targetMs) nextDueAt = Math.min(nextDueAt, usualEnd - targetMs);
      else if (!isOverdue) due++;
    }
    return { due, nextDueAt };
  }
}

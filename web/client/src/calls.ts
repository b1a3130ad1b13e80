import { Code } from "@connectrpc/connect";
import { now } from "./clock.js";
import { TapedeckError } from "./errors.js";
import type { Lease } from "./leases.js";
import type { Member, NackOptions } from "./member.js";

/** One passing of a message to the application. Only `Calls` changes it. */
export class Call {
  /** A dropped message comes again without using an attempt. */
  state: "open" | "acked" | "nacked" | "dropped" = "open";
  /** The handler or loop body has not ended. A loop can keep a message open beyond that. */
  isActive = true;
  /** The reason for which the application was asked to stop. */
  abortReason: TapedeckError | undefined;
  #controller: AbortController | undefined;

  constructor(
    readonly lease: Lease,
    /** The end of `maxExtensionMs`. */
    readonly limit: number,
  ) {}

  /** It is made on first use, because it costs more than many handlers. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.abortReason) this.#controller.abort(this.abortReason);
    return this.#controller.signal;
  }

  abort(reason: TapedeckError): void {
    this.abortReason ??= reason;
    this.#controller?.abort(this.abortReason);
  }
}

/** Tracks the calls whose messages are neither acked nor nacked, and aborts those whose time is up. */
export class Calls {
  readonly #member: Member;
  readonly #maxExtensionMs: number;
  readonly #onOverdue: (call: Call, error: TapedeckError) => void;
  readonly #open = new Set<Call>();
  /** The calls that go on after their ack or nack. Only `maxExtensionMs` and `abortAll` abort them. */
  readonly #settledEarly = new Set<Call>();
  /** When `watch` wakes up by itself. */
  #nextCheck = Infinity;

  /** `onOverdue` follows the nack of a message that has exceeded `maxExtensionMs`. */
  constructor(member: Member, maxExtensionMs: number, onOverdue: (call: Call, error: TapedeckError) => void) {
    this.#member = member;
    this.#maxExtensionMs = maxExtensionMs;
    this.#onOverdue = onOverdue;
  }

  /** Reports whether a handler or loop body is at work on an open message. */
  get hasActive(): boolean {
    return [...this.#open].some(({ isActive }) => isActive);
  }

  start(lease: Lease): Call {
    const call = new Call(lease, now() + this.#maxExtensionMs);
    this.#open.add(call);
    this.#member.ownership.start(lease);
    if (this.#dueAt(call) < this.#nextCheck) this.#member.changed.notify();
    return call;
  }

  ack(call: Call): void {
    if (call.state !== "open") return;
    const counts = this.#member.ack(call.lease);
    this.#end(call, counts ? "acked" : "dropped");
  }

  nack(call: Call, options: NackOptions): void {
    if (call.state !== "open") return;
    this.#member.nack(call.lease, options);
    this.#end(call, "nacked");
  }

  /** Ends a call that has failed after an abort. Its message starts again if it still counts. */
  retry(call: Call): void {
    if (call.state !== "open") return;
    const { leases, ownership } = this.#member;
    if (ownership.isSkipped(call.lease)) leases.release(call.lease);
    else leases.requeue(call.lease);
    this.#end(call, "dropped");
  }

  /** Aborts all open calls, because the member leaves. */
  dropAll(): void {
    for (const call of this.#open) {
      this.#end(call, "dropped");
      call.abort(closed());
    }
  }

  /** Is `dropAll` for a member that no longer waits for its handlers. */
  abortAll(): void {
    this.dropAll();
    for (const call of this.#settledEarly) call.abort(closed());
    this.#settledEarly.clear();
  }

  /** Follows the end of a handler or loop body. */
  finish(call: Call): void {
    call.isActive = false;
    this.#settledEarly.delete(call);
  }

  /** Resolves when the broker has stored the call's ack. */
  async waitForAck(call: Call, signal: AbortSignal | undefined): Promise<void> {
    if (call.state === "nacked") throw new TapedeckError(Code.FailedPrecondition, "the message was already nacked");
    if (call.state !== "acked") {
      throw fenced("the ack has no effect: a seek, a nack of an earlier message or the end of the lease came first");
    }
    await this.#member.waitForAck(call.lease, signal);
  }

  /** Enforces the time limits until the signal aborts. */
  async watch(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const time = now();
      for (const call of this.#open) this.#enforceLimits(call, time);
      this.#nextCheck = Infinity;
      for (const call of this.#settledEarly) {
        if (time >= call.limit) this.#abortOverdue(call);
        else this.#nextCheck = Math.min(this.#nextCheck, call.limit);
      }
      for (const call of this.#open) this.#nextCheck = Math.min(this.#nextCheck, this.#dueAt(call));
      await this.#member.changed.wait(signal, this.#nextCheck === Infinity ? undefined : this.#nextCheck - time);
    }
  }

  #dueAt(call: Call): number {
    return call.abortReason ? call.limit : Math.min(call.limit, this.#member.ownership.deadline(call.lease));
  }

  #enforceLimits(call: Call, time: number): void {
    const { ownership, leases, changed } = this.#member;
    if (time >= call.limit) return this.#abortOverdue(call);
    if (time >= ownership.deadline(call.lease) && !call.abortReason) call.abort(leaseLost());
    if (call.isActive) return;
    // A loop has kept this message. It may never settle it, so nothing waits for it once it is of no use.
    if (!leases.holds(call.lease)) {
      this.#end(call, "dropped");
      call.abort(leaseLost());
    } else if (call.abortReason && ownership.deadline(call.lease) !== Infinity) {
      ownership.stop(call.lease);
      changed.notify();
    }
  }

  #abortOverdue(call: Call): void {
    const text = `the handler has exceeded maxExtensionMs (${this.#maxExtensionMs})`;
    const error = new TapedeckError(Code.DeadlineExceeded, text, { outcomeUnknown: false });
    this.nack(call, { delayMs: undefined, error: text, reject: false });
    this.#settledEarly.delete(call);
    call.abort(error);
    this.#onOverdue(call, error);
  }

  #end(call: Call, state: Call["state"]): void {
    call.state = state;
    this.#open.delete(call);
    if (call.isActive) this.#settledEarly.add(call);
    this.#member.ownership.stop(call.lease);
    this.#member.changed.notify();
  }
}

function fenced(message: string): TapedeckError {
  return new TapedeckError(Code.FailedPrecondition, message, { reason: "FENCED" });
}

function closed(): TapedeckError {
  return new TapedeckError(Code.Canceled, "the subscriber was closed", { outcomeUnknown: false });
}

function leaseLost(): TapedeckError {
  return fenced("the message was skipped, or may be delivered again");
}

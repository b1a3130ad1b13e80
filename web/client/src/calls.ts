import { Code } from "@connectrpc/connect";
import { now } from "./clock.js";
import { canceled, TapedeckError } from "./errors.js";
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
  /** The calls that one handler has got together, including this one. They are aborted together. */
  batch: readonly Call[] | undefined;
  /** The neighbors of the same group in the batch. */
  previous: Call | undefined;
  next: Call | undefined;
  /** An ack or nack of a message in a batch that cannot take effect yet; see `Calls.ack` and `Calls.nack`. */
  held: "ack" | NackOptions | undefined;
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

  /** Reports whether an earlier message of its group in the batch has failed, so that it comes again. */
  get followsFailure(): boolean {
    for (let other = this.previous; other && other.state !== "acked"; other = other.previous) {
      if (other.state !== "open" || typeof other.held === "object") return true;
    }
    return false;
  }

  abort(reason: TapedeckError): void {
    if (this.abortReason) return;
    for (const call of this.batch ?? [this]) {
      call.abortReason = reason;
      call.#controller?.abort(reason);
    }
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
  #reportsLateAck = false;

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

  /** Reports whether a handler or loop body has not ended, even if it has settled its messages. */
  get isWorking(): boolean {
    return this.#settledEarly.size > 0 || this.hasActive;
  }

  start(lease: Lease): Call {
    const call = new Call(lease, now() + this.#maxExtensionMs);
    this.#open.add(call);
    this.#member.ownership.start(lease);
    if (this.#dueAt(call) < this.#nextCheck) this.#member.changed.notify();
    return call;
  }

  /** Starts the calls of a batch, in which the messages of each group are in order. */
  startBatch(leases: Lease[]): Call[] {
    const batch = leases.map((lease) => this.start(lease));
    const last = new Map<string, Call>();
    for (const call of batch) {
      call.batch = batch;
      call.previous = last.get(call.lease.group);
      if (call.previous) call.previous.next = call;
      last.set(call.lease.group, call);
    }
    return batch;
  }

  /** Tells of the first ack that a loop sends for a message which it has kept beyond the end of the member. */
  reportIfClosed(call: Call): void {
    if (!this.#reportsLateAck || call.isActive || call.state === "acked") return;
    this.#reportsLateAck = false;
    this.#member.reportException(fenced("the ack has no effect: ack before you leave the loop"));
  }

  /** In a batch, an ack waits for the earlier messages of its group. Those would otherwise come again without it. */
  ack(call: Call): void {
    if (call.state !== "open" || call.held) return;
    call.held = "ack";
    if (call.previous?.state === "open") return;
    for (let next: Call | undefined = call; next?.state === "open" && next.held === "ack"; next = next.next) {
      const counts = this.#member.ack(next.lease);
      this.#end(next, counts ? "acked" : "dropped");
    }
  }

  /** In a key-ordered batch, a nack waits for `settleBatch`. It would pass on a key that the handler is still at. */
  nack(call: Call, options: NackOptions): void {
    if (call.state !== "open" || call.held) return;
    const isHeld = call.isActive && (call.batch?.length ?? 0) > 1 && this.#member.leases.ordering === "key";
    if (isHeld) call.held = options;
    else this.#sendNack(call, options);
  }

  #sendNack(call: Call, options: NackOptions): void {
    this.#member.nack(call.lease, options);
    this.#end(call, "nacked");
  }

  /**
   * Ends the open calls of a handler. Without an ack or nack of their own, they are acked, nacked with the options,
   * or after an abort started again.
   */
  settleBatch(batch: readonly Call[], outcome: "ack" | "retry" | NackOptions): void {
    for (const call of batch) {
      if (call.state !== "open") continue;
      const action = call.held ?? outcome;
      if (typeof action === "object") {
        this.#sendNack(call, action);
      } else if (action === "ack" && call.previous?.state !== "open") {
        call.held = undefined;
        this.ack(call);
      }
    }
    // Backwards, because each goes to the front of its group.
    for (const call of [...batch].reverse()) this.#retry(call);
  }

  /** Ends a call that has failed after an abort. Its message starts again if it still counts. */
  #retry(call: Call): void {
    if (call.state !== "open") return;
    const { leases, ownership } = this.#member;
    if (ownership.isSkipped(call.lease)) leases.release(call.lease);
    else leases.requeue(call.lease);
    this.#end(call, "dropped");
  }

  /** Aborts all open calls, because the member leaves. */
  dropAll(): void {
    this.#reportsLateAck = true;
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
    while (call.state === "open" && call.held === "ack" && !call.followsFailure) {
      if (signal?.aborted) throw canceled(signal, true);
      await this.#member.changed.wait(signal);
    }
    const isNacked = call.state === "nacked" || typeof call.held === "object";
    if (isNacked) throw new TapedeckError(Code.FailedPrecondition, "the message was already nacked");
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
      await this.#member.changed.perTask.wait(
        signal,
        this.#nextCheck === Infinity ? undefined : this.#nextCheck - time,
      );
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
    const batch = call.batch ?? [call];
    this.settleBatch(batch, { error: text });
    for (const other of batch) this.#settledEarly.delete(other);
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

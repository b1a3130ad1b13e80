// The consumer's side of the protocol. The rules follow the Go package internal/session, except that acks
// always name single offsets, so an ack can never cover a message that the application has not seen.

import { durationFromMs, durationMs, timestampNow } from "@bufbuild/protobuf/wkt";
import { Code } from "@connectrpc/connect";
import { AckQueue, maxOffsetsPerRequest } from "./acks.js";
import { Mode, type Assignment, type GetSubscriptionResponse, type PullResponse } from "./api.js";
import { backoffMs, FrequentCondition, ranOutOfTime, sleep } from "./async.js";
import { callSafely, PartitionCallbacks } from "./callbacks.js";
import { monotonicNow, now } from "./clock.js";
import type { Connection } from "./connection.js";
import { PullSequence } from "./continuation.js";
import { Drain } from "./drain.js";
import { canceled, invalid, TapedeckError } from "./errors.js";
import { FlowControl } from "./flow.js";
import { KeyFlowControl } from "./key-flow.js";
import { Leases, positionKey, type Lease } from "./leases.js";
import { randomName } from "./name.js";
import type { MemberOptions } from "./options.js";
import { Ownership, type Heartbeat } from "./ownership.js";
import { PullSize, responseBytes } from "./pull-size.js";
import { clientHeaders } from "./release.js";
import { returnIntervalMs, WaitingMessages, type HandlerCall, type Handlers } from "./waiting.js";

export interface NackOptions {
  delayMs?: number;
  error: string;
  reject?: boolean;
}

interface Nack extends NackOptions {
  lease: Lease;
  /** The leases that the nack ends. They are renewed until then, because an expiry would count an attempt for each. */
  released: Lease[];
  /** The message is given back, which uses no attempt. */
  unstarted: boolean;
}

const pullWaitMs = 5000;
const settingsRefreshMs = 30_000;
/** How long a pull gets to reach the coordinator before a leave. If it arrived later, it would join again. */
const pullArrivalMs = 300;
/** How long a member that leaves waits for its partition callbacks. */
const callbackPatienceMs = 5000;
/** How long a member still tries to flush and leave after the timeout of `close`. */
const lastLeaveMs = 2000;
/** The pause before a heartbeat that follows one which could not confirm the leases. */
const unconfirmedPauseMs = 20;
/** While messages wait for a handler, heartbeats must come often enough to notice a pause and its end. */
const waitingHeartbeatMs = 10_000 / 3;
const pausedHeartbeatMs = 1000;
/** How long a busy member gathers acks. A request for each would cost more CPU time than a short handler. */
const ackIntervalMs = 100;

/** Runs a member's session: one loop each for pulls, acks, nacks, heartbeats, settings and overdue messages. */
export class Member {
  readonly leases = new Leases();
  /** Notified after every change to the leases, the queues or `fatal`. The loops wait for its `perTask`. */
  readonly changed = new FrequentCondition();
  readonly identity: { subscription: string; member: string };
  readonly ownership = new Ownership(this.leases, (partition, isGained) => this.#callbacks.note(partition, isGained));
  fatal: TapedeckError | undefined;

  readonly #connection: Connection;
  readonly #options: MemberOptions;
  readonly #maxMessages: number;
  readonly #maxBytes: number;
  readonly #stopPulls = new AbortController();
  readonly #stopAll = new AbortController();
  readonly #callbacks: PartitionCallbacks;
  /** `start` sets it. */
  #waiting!: WaitingMessages;
  /** The next pull waits only for the handlers. */
  #awaitsCapacity = false;
  #flow: FlowControl | undefined;
  #keyFlow: KeyFlowControl | undefined;
  #drain: Drain | undefined;
  #started = timestampNow();
  #subscriptionId = 0n;
  /** The subscription's limit on delivery attempts, or 0. */
  #maxAttempts = 0;
  #isHeartbeatInFlight = false;
  #pullResponses = 0;
  #generation = 0n;
  #pullSentAt: number | undefined;
  readonly #pulls = new PullSequence(this.leases, this.ownership, (partition) => this.#hasNacks(partition));
  /** A newer process uses the member name, so this one must neither renew nor end the session. */
  #replaced = false;
  readonly #acks = new AckQueue();
  /** The number of calls that wait for responses to acks or nacks. */
  #flushes = 0;
  /** The errors of the acks that the broker has refused for good. */
  readonly #leaveLimit = new AbortController();
  readonly #hasLeft = new AbortController();
  readonly #refusedAcks = new WeakMap<Lease, TapedeckError>();
  #nacks: Nack[] = [];
  /** The first message of each key that was nacked since the current pull was sent. */
  readonly #nackedDuringPull = new Map<string, Lease>();

  constructor(connection: Connection, subscription: string, options: MemberOptions) {
    if (options.static && !options.member) throw invalid("static", "requires a member name");
    this.#connection = connection;
    this.#options = options;
    this.#maxMessages = options.maxMessages ?? maxOffsetsPerRequest;
    this.#maxBytes = options.maxBytes ?? 16 << 20;
    this.identity = { subscription, member: options.member || randomName() };
    this.#callbacks = new PartitionCallbacks(options, this.changed, (error) => this.reportException(error));
  }

  start(handlers: Handlers): void {
    const { concurrency } = handlers;
    const hasBatches = handlers.batchSize !== undefined;
    this.#waiting = new WaitingMessages(this.leases, handlers, this.#isHeldUp);
    this.#spawn(this.#stopPulls, async (signal) => {
      const { mode, keyOrdered, subscriptionId } = await this.#readSettings(signal, this.#connection.startTimeoutMs);
      this.leases.ordering = mode !== Mode.SHARED ? "partition" : keyOrdered ? "key" : "none";
      this.#subscriptionId = subscriptionId;
      if (mode === Mode.SHARED && this.#callbacks.isUsed) {
        const option = this.#options.onPartitionsGained ? "onPartitionsGained" : "onPartitionsLost";
        throw invalid(option, "requires an ordered subscription; members of a shared one own no partitions");
      }
      if (mode !== Mode.SHARED && concurrency > 1) {
        this.#flow = new FlowControl(this.leases, concurrency, hasBatches, this.#maxMessages, this.#maxBytes);
      }
      if (this.leases.ordering === "key" && concurrency > 1) {
        const { batchSize = 1 } = handlers;
        this.#keyFlow = new KeyFlowControl(this.leases, concurrency, batchSize, this.#maxMessages, this.#maxBytes);
      }
      this.#spawn(this.#stopAll, (signal) => this.#ackLoop(signal));
      this.#spawn(this.#stopAll, (signal) => this.#nackLoop(signal));
      this.#spawn(this.#stopAll, (signal) => this.#heartbeatLoop(signal));
      this.#spawn(this.#stopPulls, (signal) => this.#settingsLoop(signal));
      if (mode === Mode.SHARED) this.#spawn(this.#stopPulls, (signal) => this.#giveBackLoop(signal));
      await this.#pullLoop(signal);
    });
  }

  /** Stops pulling, and passes on what has not started. No message may be taken afterwards. */
  drain(): void {
    this.#drain ??= new Drain(this.leases, () => this.ownership.busyPartitions(this.#isFlushed));
    this.changed.notify();
  }

  /** Returns the next message that may start now, among those for which `isWanted` holds. */
  take(isWanted: (lease: Lease) => boolean): Lease | undefined {
    if (!this.leases.hasQueued || this.ownership.isPaused) return undefined;
    if (now() >= this.ownership.validUntil) {
      // Another member may have these messages by now, so they wait for the coordinator's word.
      this.#askForHeartbeat();
      return undefined;
    }
    const lease = this.leases.take(
      (next) => isWanted(next) && !this.#isHeldUp(next.message.partition) && !this.#awaitsHeartbeat(next),
    );
    if (!this.leases.hasQueued) this.changed.notify();
    return lease;
  }

  readonly #isHeldUp = (partition: number): boolean =>
    this.ownership.isMoving(partition) || this.#callbacks.delays(partition);

  /** Says that the application is given messages that `take` has returned. */
  beginCall(leases: readonly Lease[]): HandlerCall {
    const call = this.#waiting.beginCall(leases, now());
    // No timer fires during a synchronous handler, and between two of them it is idle.
    this.#giveBackOverdue(call.beganAt);
    if (this.#awaitsCapacity) this.changed.notify();
    return call;
  }

  /** Says that a call has ended, or is no longer waited for. */
  endCall(call: HandlerCall): void {
    this.#waiting.endCall(call, now());
    if (this.#awaitsCapacity) this.changed.notify();
  }

  /** Takes the messages that a handler has left unsettled, before they are acked or nacked. */
  noteOutcome(leases: readonly Lease[], hasFailed: boolean): void {
    this.#waiting.noteOutcome(leases, hasFailed);
  }

  /** Returns the size of the largest batch that may contain a message now, or Infinity for a full one. */
  batchLimit(lease: Lease): number {
    return this.#waiting.batchLimit(lease);
  }

  async #giveBackLoop(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      this.#giveBackOverdue(now());
      if (this.leases.hasQueued) await sleep(returnIntervalMs, signal);
      else await this.changed.perTask.wait(signal);
    }
  }

  /** Passes messages that the handlers will not start soon to other members. */
  #giveBackOverdue(time: number): void {
    // A drain gives back all of them.
    if (!this.ownership.acceptsUnstarted || this.#drain) return;
    const overdue = this.#waiting.overdue(time);
    // Backwards, so that the first message of each key is the one that is remembered.
    for (const lease of [...overdue].reverse()) {
      this.leases.release(lease);
      if (this.leases.ordering === "key") this.#nackedDuringPull.set(lease.group, lease);
    }
    for (const lease of overdue) {
      this.#nacks.push({ error: "", lease, released: [lease], unstarted: true });
    }
    if (overdue.length > 0) this.changed.notify();
  }

  /** Reports whether a lease may have ended, or could end before the next regular heartbeat, and then asks for one at once. */
  #awaitsHeartbeat(lease: Lease): boolean {
    const { ownership } = this;
    if (!lease.pull) return false;
    const hasTime = now() + ownership.validForMs / 2 < ownership.unconfirmedEnd(lease);
    if (hasTime && !ownership.isInDoubt(lease)) return false;
    this.#askForHeartbeat();
    return true;
  }

  #askForHeartbeat(): void {
    if (this.#isHeartbeatInFlight || this.ownership.needsHeartbeat) return;
    this.ownership.needsHeartbeat = true;
    this.changed.notify();
  }

  /** Queues an ack, and reports whether the message was still held. */
  ack(lease: Lease): boolean {
    if (!this.leases.release(lease)) return false;
    this.#acks.pending.push(lease);
    this.changed.notify();
    return true;
  }

  nack(lease: Lease, options: NackOptions): void {
    if (!this.leases.holds(lease)) return;
    this.#waiting.noteNack(now());
    this.#nacks.push({ ...options, lease, released: this.leases.releaseFrom(lease), unstarted: false });
    if (this.leases.ordering === "key") this.#nackedDuringPull.set(lease.group, lease);
    this.changed.notify();
  }

  /** Waits for the responses to all acks and nacks that are queued now. */
  async flush(signal?: AbortSignal): Promise<void> {
    const queued = new Set([...this.#acks.pending, ...this.#nacks]);
    await this.#waitForResponses(
      () => this.#acks.pending.some((ack) => queued.has(ack)) || this.#nacks.some((nack) => queued.has(nack)),
      signal,
    );
  }

  /** Waits for the response to a queued ack, and throws if the broker has refused it. */
  async waitForAck(lease: Lease, signal: AbortSignal | undefined): Promise<void> {
    await this.#waitForResponses(() => this.#acks.pending.includes(lease), signal);
    const error = this.#refusedAcks.get(lease);
    if (error) throw error;
  }

  /** Reports an exception from the application. Without a callback, a bug there would stay silent forever. */
  reportException(error: unknown): void {
    void callSafely(this.#options.onError ?? console.error, error, console.error);
  }

  #reportError(error: unknown): void {
    void callSafely(this.#options.onError, error, console.error);
  }

  async #waitForResponses(isPending: () => boolean, signal?: AbortSignal): Promise<void> {
    this.#flushes++;
    this.changed.notify();
    try {
      await this.#waitWhile(isPending, signal);
    } finally {
      this.#flushes--;
    }
  }

  async #waitWhile(isPending: () => boolean, signal: AbortSignal | undefined): Promise<void> {
    const deadline = monotonicNow() + this.#connection.timeoutMs;
    while (isPending()) {
      if (signal?.aborted) throw canceled(signal, true);
      if (this.#stopAll.signal.aborted || monotonicNow() >= deadline) {
        throw (
          this.fatal ??
          new TapedeckError(Code.DeadlineExceeded, "acks were not confirmed in time; their messages may be redelivered")
        );
      }
      await this.changed.wait(signal, deadline - monotonicNow());
    }
  }

  /**
   * Flushes acks and ends the session, which returns the remaining messages without counting an attempt.
   * It calls `dropCalls` when further acks no longer count.
   */
  async leave(dropCalls: () => void): Promise<void> {
    this.#stopPulls.abort();
    if (this.#pullSentAt !== undefined) await sleep(this.#pullSentAt + pullArrivalMs - monotonicNow());
    dropCalls();
    this.leases.clear();
    const callbacksDone = this.#callbacks.close(callbackPatienceMs);
    const { signal } = this.#leaveLimit;
    try {
      await this.flush(signal);
    } catch (error) {
      if (!signal.aborted) throw error; // otherwise `close` has already rejected
    } finally {
      this.#stopAll.abort();
      this.changed.notify();
      if (this.#pullSentAt !== undefined && !this.#options.static && !this.#replaced) {
        const { pubsubOnce, attemptTimeoutMs: timeoutMs } = this.#connection;
        // If this fails, the session ends by its timeout.
        await this.#connection
          .retry((call) => pubsubOnce.leaveSubscription(this.identity, call), { timeoutMs, signal })
          .catch((error) => this.#reportError(error));
      }
      this.#hasLeft.abort();
      await callbacksDone;
    }
  }

  /** Gives `leave` only a moment more, so that an outage does not keep the process alive. */
  async limitLeave(): Promise<void> {
    this.changed.notify();
    await sleep(lastLeaveMs, this.#hasLeft.signal);
    this.#leaveLimit.abort();
  }

  /** Runs a loop. If it fails, the subscriber fails, and the loops that share its controller stop. */
  #spawn(controller: AbortController, loop: (signal: AbortSignal) => Promise<void>): void {
    loop(controller.signal).catch((cause) => {
      if (controller.signal.aborted) return;
      this.fatal ??= TapedeckError.from(cause);
      controller.abort();
      this.#stopPulls.abort();
      this.changed.notify();
    });
  }

  async #readSettings(signal: AbortSignal, timeoutMs?: number): Promise<GetSubscriptionResponse> {
    const settings = await this.#connection.admin.getSubscription(
      { subscription: this.identity.subscription },
      { signal, timeoutMs },
    );
    const { ackDeadline, sessionTimeout } = settings;
    this.#maxAttempts = settings.maxDeliveryAttempts;
    this.ownership.validForMs = Math.min(
      ackDeadline ? durationMs(ackDeadline) : 30_000,
      sessionTimeout ? durationMs(sessionTimeout) : 10_000,
    );
    return settings;
  }

  async #settingsLoop(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await sleep(settingsRefreshMs, signal);
      const settings = await this.#readSettings(signal).catch(() => undefined); // pulls report outages
      if (settings && settings.subscriptionId !== this.#subscriptionId) throw this.#recreated();
    }
  }

  /** Refuses a response of a newer subscription, whose mode and topic may differ. */
  #checkSubscription(generation: bigint): void {
    // The generations of the next ID start at (id << 32) + 1.
    if (generation > this.#subscriptionId << 32n) throw this.#recreated();
  }

  #recreated(): TapedeckError {
    return new TapedeckError(Code.NotFound, `subscription ${this.identity.subscription} was deleted and recreated`);
  }

  #mayPull(): boolean {
    const { count, bytes, hasQueued, ordering } = this.leases;
    const used = Math.max(count / this.#maxMessages, bytes / this.#maxBytes);
    if (this.#nacks.length > 0 && ordering !== "none") return false;
    const hasRoom = (this.#flow ?? this.#keyFlow)?.hasRoom ?? used < (hasQueued ? 0.5 : 1);
    return hasRoom && this.#acks.pending.length + this.#nacks.length < this.#maxMessages * 2;
  }

  async #pullLoop(signal: AbortSignal): Promise<void> {
    const request = {
      ...this.identity,
      static: this.#options.static,
      started: (this.#started = timestampNow()),
      rack: this.#connection.rack,
      wait: durationFromMs(pullWaitMs),
    };
    const size = new PullSize();
    let unproductive = 0;
    let firstSentAt: number | undefined; // of this sequence, whose messages a later attempt can bring
    let wanted = 1; // the messages that the handlers had room for at the last attempt
    while (!signal.aborted) {
      // A pull that has failed may have leased messages, which only its repetition shows.
      const isRepetition = firstSentAt !== undefined;
      const isDrained = this.#drain !== undefined && !isRepetition;
      if (isDrained || !this.#mayPull()) {
        await this.changed.perTask.wait(signal);
        continue;
      }
      const room = this.#waiting.room(now());
      if (room.messages === 0 && !isRepetition && !this.#pulls.restart) {
        await this.#waitForCapacity(room.nextDueAt, signal);
        continue;
      }
      wanted = Math.max(room.messages, isRepetition ? wanted : 1);
      const pullSequence = this.#pulls.begin();
      this.#nackedDuringPull.clear();
      const sentAt = (this.#pullSentAt = monotonicNow());
      firstSentAt ??= now();
      const maxMessages = Math.min(wanted, this.#maxMessages - this.leases.count);
      const maxBytes = Math.min(size.limit, this.#maxBytes - this.leases.bytes);
      const timeoutMs = size.timeoutMs(pullWaitMs, this.#connection.attemptTimeoutMs);
      const call = { signal, timeoutMs, headers: clientHeaders };
      const flowControl = this.#flow?.request ?? this.#keyFlow?.request(room.share);
      const limits = { maxMessages, maxBytes, flowControl };
      let response;
      try {
        response = await this.#connection.pubsubOnce.pull({ ...request, ...limits, pullSequence }, call);
      } catch (cause) {
        if (signal.aborted) return;
        const error = TapedeckError.from(cause);
        const wasTooLarge = ranOutOfTime(sentAt, timeoutMs) && size.timedOut(error.reason);
        // Only an ordered member can give up a response without using an attempt of its messages.
        this.#pulls.restart ||= wasTooLarge && this.leases.isOrdered;
        this.#pullFailed(error);
        await sleep(backoffMs(++unproductive, error.retryAfterMs), signal);
        continue;
      }
      size.received(responseBytes(response), monotonicNow() - sentAt, timeoutMs);
      if (response.nearerAddress) this.#connection.prefer(response.nearerAddress);
      const before = this.leases.count;
      if (this.#receive(response, firstSentAt)) {
        this.#pulls.advance();
        firstSentAt = undefined;
      }
      const hasReceived = this.leases.count !== before;
      this.#giveBackOverdue(now());
      this.changed.notify();
      // After a restart, small pulls can take many responses to pass the messages that are held already.
      const hasAdvanced = response.messages.length > 0 && firstSentAt === undefined && !this.#pulls.restart;
      const hasWaited = monotonicNow() - sentAt > pullWaitMs / 2;
      if (hasReceived || hasAdvanced || hasWaited) unproductive = 0;
      else await sleep(Math.min(250, backoffMs(++unproductive)), signal);
    }
  }

  async #waitForCapacity(nextDueAt: number, signal: AbortSignal): Promise<void> {
    this.#awaitsCapacity = true;
    await this.changed.perTask.wait(signal, nextDueAt === Infinity ? undefined : nextDueAt - now());
    this.#awaitsCapacity = false;
  }

  #pullFailed(error: TapedeckError): void {
    if (error.reason === "FENCED") {
      this.#replaced = true;
      this.#sessionEnded();
    } else if (error.field === "pull_sequence") {
      this.#pulls.restart = true; // an abandoned pull arrived late
    } else if (!error.retryable) {
      throw error;
    }
    this.#reportError(error);
  }

  /** Queues a response's messages. It returns false if they must be pulled again instead. */
  #receive(response: PullResponse, firstSentAt: number): boolean {
    this.#checkSubscription(response.generation);
    this.#replaced = false;
    this.#pullResponses++;
    this.#generation = response.generation;
    this.ownership.noteGeneration(response.generation);
    const leases = this.leases.parse(response, { number: this.#pullResponses, sentAt: firstSentAt }, now());
    for (const { partition, from, to } of response.skipped) {
      void callSafely(this.#options.onSkipped, { partition, from, to }, (error) => this.reportException(error));
    }
    if (this.#predatesNack(leases)) return false;
    const accepted = this.leases.isOrdered ? this.#pulls.accepted(response) : undefined;
    this.#flow?.noteSizes(leases);
    this.#waiting.noteArrival(leases, this.#maxAttempts);
    for (const lease of leases) {
      if (!accepted || accepted.has(lease.message.partition)) this.ownership.receive(lease);
    }
    return true;
  }

  /** Reports whether a key-ordered response may contain messages that a concurrent nack takes back. */
  #predatesNack(leases: Lease[]): boolean {
    const redelivered = new Set<string>();
    return leases.some(({ group, message }) => {
      const nacked = this.#nackedDuringPull.get(group)?.message;
      // A response from before the nack can repeat its message too. A second nack of that would use no attempt.
      const isRedelivery = nacked?.offset === message.offset && message.attempt > nacked.attempt;
      if (isRedelivery && this.#nacks.length === 0) redelivered.add(group);
      return nacked !== undefined && !redelivered.has(group);
    });
  }

  #sessionEnded(): void {
    this.ownership.endSession();
    this.#pulls.noteSessionEnd();
    this.changed.notify();
  }

  async #ackLoop(signal: AbortSignal): Promise<void> {
    let failures = 0;
    let sentAt = -Infinity;
    while (!signal.aborted) {
      const remainingMs = sentAt + ackIntervalMs - monotonicNow();
      if (remainingMs > 0 && failures === 0 && this.#mayGatherAcks()) {
        await this.changed.perTask.wait(signal, remainingMs);
        continue;
      }
      const batch = this.#acks.next();
      if (batch.length === 0) {
        await this.changed.perTask.wait(signal);
        continue;
      }
      sentAt = monotonicNow();
      const { generation } = batch[0]!;
      const queued = this.#acks.pending.length;
      const errors = await this.#sendAcks(batch, generation, signal);
      if (signal.aborted) return;
      const transient: TapedeckError[] = [];
      for (const [partition, error] of errors) {
        if (error.reason === "FENCED") this.ownership.ackFenced(partition, generation);
        else if (error.reason === "LEASE_ENDED") this.ownership.needsHeartbeat = true;
        else if (error.retryable) transient.push(error);
        else throw error;
      }
      for (const error of new Set(errors.values())) this.#reportError(error);
      for (const lease of batch) {
        const error = errors.get(lease.message.partition);
        if (error && !error.retryable) this.#refusedAcks.set(lease, error);
      }
      const stalled = this.#acks.settle(
        batch.filter(({ message }) => !errors.get(message.partition)?.retryable),
        batch.filter(({ message }) => errors.get(message.partition)?.reason === "THROTTLED"),
      );
      this.changed.notify();
      failures = transient.length > 0 ? failures + 1 : 0;
      if (failures === 0) continue;
      const throttled = transient.every(({ reason }) => reason === "THROTTLED");
      if (throttled && !stalled) continue;
      // A new ack does not wait. It may be the one that makes room, and its lease could expire meanwhile.
      const hasNewAck = () => throttled && this.#acks.pending.length > queued;
      const retryAt = monotonicNow() + backoffMs(failures, transient[0]!.retryAfterMs);
      while (!signal.aborted && monotonicNow() < retryAt && !hasNewAck()) {
        await this.changed.perTask.wait(signal, retryAt - monotonicNow());
      }
    }
  }

  /** Reports whether more acks will follow soon, and nothing waits for the queued ones. */
  #mayGatherAcks(): boolean {
    const { pending } = this.#acks;
    // The broker may deliver more only after these acks, so they must leave before the handlers run out of work.
    const limit = Math.min(this.leases.queuedCount, (this.#flow ?? this.#keyFlow)?.reservedMessages ?? Infinity);
    const isAwaited = this.#flushes > 0 || this.#nacks.length > 0 || this.#drain !== undefined;
    return pending.length > 0 && pending.length < limit && !isAwaited && !this.ownership.hasHandovers;
  }

  /** Returns the errors by partition. */
  async #sendAcks(batch: Lease[], generation: bigint, signal: AbortSignal): Promise<Map<number, TapedeckError>> {
    const offsets = this.#offsets(batch);
    // With the deliveries, a late ack cannot cut a key's redelivery short. Other modes have no use for them.
    if (this.leases.ordering !== "key") for (const entry of offsets) entry.deliveries = [];
    try {
      const { results } = await this.#connection.pubsubOnce.ack(
        { ...this.identity, generation, offsets },
        { signal, timeoutMs: this.#connection.attemptTimeoutMs },
      );
      return new Map(
        results.flatMap(({ partition, error }) => (error ? [[partition, TapedeckError.fromStatus(error)]] : [])),
      );
    } catch (cause) {
      return new Map(offsets.map(({ partition }) => [partition, TapedeckError.from(cause)]));
    }
  }

  async #nackLoop(signal: AbortSignal): Promise<void> {
    // Time-based, so that the broker does not mistake these for retries by an earlier process of the same name.
    let nackSequence = BigInt(Date.now()) << 16n;
    while (!signal.aborted) {
      if (this.#nacks.length === 0) {
        await this.changed.perTask.wait(signal);
        continue;
      }
      // A response has only one error, so each request covers one partition.
      const { delayMs, error: text, reject, unstarted, lease: first } = this.#nacks[0]!;
      const { generation, message } = first;
      const batch = new Set(
        this.#nacks
          .filter(
            (nack) =>
              nack.delayMs === delayMs &&
              nack.error === text &&
              nack.reject === reject &&
              nack.unstarted === unstarted &&
              nack.lease.generation === generation &&
              nack.lease.message.partition === message.partition,
          )
          .slice(0, maxOffsetsPerRequest),
      );
      const request = {
        ...this.identity,
        generation,
        offsets: this.#offsets([...batch].map(({ lease }) => lease)),
        delay: delayMs === undefined ? undefined : durationFromMs(delayMs),
        nackSequence: ++nackSequence,
        error: text,
        reject,
        unstarted,
      };
      // In shared mode, a lost nack would leave its messages waiting for their ack deadline, beside idle members.
      const isOrdered = this.leases.isOrdered;
      try {
        await this.#connection.retry((call) => this.#connection.pubsubOnce.nack(request, call), {
          signal,
          timeoutMs: isOrdered ? undefined : Infinity,
          outlastsLimits: true,
        });
      } catch (cause) {
        const error = TapedeckError.from(cause);
        if (reject && error.code === Code.FailedPrecondition && !error.reason) {
          for (const nack of batch) nack.reject = undefined;
          this.#reportError(error);
          continue;
        }
        if (signal.aborted || (error.reason !== "FENCED" && !error.retryable)) throw error;
        // In ordered mode, the messages return with a pull from the cursors.
        this.#pulls.restart ||= isOrdered;
        this.#reportError(error);
      }
      this.leases.position(message.partition).nackSequence = request.nackSequence;
      this.#nacks = this.#nacks.filter((nack) => !batch.has(nack));
      this.changed.notify();
    }
  }

  async #heartbeatLoop(signal: AbortSignal): Promise<void> {
    let sentAt = now();
    let failures = 0;
    while (!signal.aborted) {
      const intervalMs = this.#heartbeatIntervalMs();
      const remainingMs = sentAt + intervalMs - now();
      const hasNews = this.ownership.hasRelease(this.#isFlushed) || this.#drain?.hasNews(this.#pullResponses);
      const isDue = remainingMs <= 0 || this.ownership.needsHeartbeat || hasNews;
      if (this.#replaced || !isDue) {
        await this.changed.perTask.wait(signal, this.#replaced ? undefined : remainingMs);
        continue;
      }
      sentAt = now();
      this.ownership.needsHeartbeat = false;
      this.#isHeartbeatInFlight = true;
      const error = await this.#heartbeat(signal);
      this.#isHeartbeatInFlight = false;
      this.changed.notify();
      failures = error ? failures + 1 : 0;
      if (error) await sleep(Math.min(intervalMs, backoffMs(failures)), signal);
    }
  }

  #heartbeatIntervalMs(): number {
    const intervalMs = this.ownership.validForMs / 3;
    if (!this.leases.hasQueued) return intervalMs;
    return Math.min(intervalMs, this.ownership.isPaused ? pausedHeartbeatMs : waitingHeartbeatMs);
  }

  /** Renews the session and the leases, and acts on the response. It returns the error of a failed request. */
  async #heartbeat(signal: AbortSignal): Promise<TapedeckError | undefined> {
    const pullResponses = this.#pullResponses;
    const leases = this.#leasesToRenew();
    let error = await this.#renew(leases, true, signal);
    // A pull may have begun a new session meanwhile, whose messages the error is not about.
    const isOutdated = () => this.#pullResponses !== pullResponses;
    if (error?.reason === "FENCED" && leases.length > 0 && !isOutdated()) {
      // All named partitions have moved, or their messages come again.
      if (this.leases.isOrdered) for (const { message } of leases) this.#pulls.dropHeld(message.partition);
      // FENCED can refer to the leases or to the session. A request without offsets tells them apart.
      error = await this.#renew([], false, signal);
    }
    if (!error || signal.aborted) return undefined;
    if (error.retryable || isOutdated()) {
      this.ownership.needsHeartbeat = true;
      return error;
    }
    // The next pull joins again, or fails for the same reason.
    this.#sessionEnded();
    if (error.reason !== "FENCED") this.#reportError(error);
    return error;
  }

  #leasesToRenew(): Lease[] {
    const held = this.leases.all();
    // In ordered mode, renewing a partition's last message renews all before it.
    if (this.leases.isOrdered) return [...new Map(held.map((lease) => [lease.group, lease])).values()];
    // If the lease of a handled message ended before its ack, the held ones of its key would come back with it.
    const acking = this.leases.ordering === "key" ? this.#acks.pending : [];
    const nacking = this.#nacks.flatMap(({ released }) => released);
    const byPosition = new Map<string, Lease>();
    for (const lease of [...held, ...nacking, ...acking]) {
      if (!byPosition.has(positionKey(lease))) byPosition.set(positionKey(lease), lease);
    }
    return [...byPosition.values()].slice(0, maxOffsetsPerRequest);
  }

  #hasAcks(partition: number): boolean {
    return this.#acks.pending.some(({ message }) => message.partition === partition);
  }

  #hasNacks(partition: number): boolean {
    return this.#nacks.some(({ lease }) => lease.message.partition === partition);
  }

  readonly #isFlushed = (partition: number): boolean => !this.#hasAcks(partition) && !this.#hasNacks(partition);

  /** Names the call that has been running longest. The coordinator cannot tell its messages from buffered ones. */
  #oldestCall() {
    for (const { leases, beganAt } of this.#waiting.calls) {
      const unsettled = leases.filter((lease) => this.leases.holds(lease));
      if (unsettled.length === 0) continue;
      const { partition, offset } = unsettled[0]!.message;
      return { messages: unsettled.length, partition, offset, runningFor: durationFromMs(Math.round(now() - beganAt)) };
    }
    return {};
  }

  async #renew(leases: Lease[], namesAll: boolean, signal: AbortSignal): Promise<TapedeckError | undefined> {
    const heartbeat: Heartbeat = { sentAt: now(), leases, report: this.ownership.report(this.#isFlushed) };
    const drain = this.#drain?.report(this.#pullResponses);
    const report = {
      ...heartbeat.report,
      drain: drain && { ...drain, started: this.#started, unstarted: this.#offsets(drain.unstarted) },
      handlers: this.#oldestCall(),
    };
    const namedPulls = this.#pullResponses;
    const request = { ...this.identity, generation: this.#generation, offsets: this.#offsets(leases), report };
    // A short timeout leaves time to try another node before the handlers must stop.
    const timeoutMs = Math.min(
      this.#connection.attemptTimeoutMs,
      Math.max(1000, Math.ceil(this.ownership.validForMs / 3)),
    );
    let assignment: Assignment | undefined;
    try {
      ({ assignment } = await this.#connection.pubsubOnce.extendLease(request, { signal, timeoutMs }));
    } catch (cause) {
      return TapedeckError.from(cause);
    }
    if (this.#replaced) return undefined;
    // A node of release 0.7.0 sends no assignment while its catalog lags.
    if (assignment) {
      this.#checkSubscription(assignment.generation);
      this.ownership.assign(assignment, heartbeat);
      if (this.leases.isOrdered) this.#dropExpired(assignment, leases);
      const validForMs = assignment.validFor ? durationMs(assignment.validFor) : 0;
      if (!namesAll || validForMs <= 0) {
        // The response does not say that all leases still hold.
        this.ownership.needsHeartbeat = true;
        this.changed.notify();
        await sleep(unconfirmedPauseMs, signal);
        return undefined;
      }
      this.ownership.validForMs = validForMs;
    }
    this.ownership.confirmedPulls = namedPulls;
    this.ownership.validUntil = heartbeat.sentAt + this.ownership.validForMs;
    return undefined;
  }

  /** The lease of an ordered redelivery can be renewed only if a heartbeat does not name a message beyond it. */
  #dropExpired({ expired }: Assignment, named: Lease[]): void {
    const partitions = new Set(expired.map(({ partition }) => partition));
    for (const lease of named) {
      if (!partitions.has(lease.message.partition) || !this.leases.holds(lease)) continue;
      this.#pulls.dropHeld(lease.message.partition);
    }
  }

  #offsets(leases: Lease[]) {
    const partitions = new Map<number, { partition: number; offsets: bigint[]; deliveries: bigint[] }>();
    for (const { message } of leases) {
      const entry = partitions.get(message.partition) ?? { partition: message.partition, offsets: [], deliveries: [] };
      entry.offsets.push(message.offset);
      if (!this.leases.isOrdered) entry.deliveries.push(message.delivery);
      partitions.set(message.partition, entry);
    }
    return [...partitions.values()];
  }
}

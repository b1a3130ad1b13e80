// In ordered mode, a response can be stale: it may predate a seek or a nack, repeat messages after a failover, or
// follow one that never arrived. The coordinator therefore says what each response continues. A member accepts a
// partition's messages if they continue what it has, and otherwise pulls again from the cursors.
//
// core/session/continuation.go has the same rule. Both are tested with core/session/testdata/deliveries.txt.

import type { Continuation, PullResponse } from "./api.js";
import type { Leases } from "./leases.js";
import type { Ownership } from "./ownership.js";

/** An `after` that no member has reached. */
const noContinuation = 2n ** 64n;

/** Says whether a partition has requests that are queued or have no response yet. */
export interface Unanswered {
  hasAcks(partition: number): boolean;
  hasNacks(partition: number): boolean;
}

type Stated = Pick<Continuation, "partition" | "fence" | "after" | "nackSequence">;

/** Numbers a member's pulls, and decides which partitions of a response continue what it has. It does no I/O. */
export class PullSequence {
  /** The next pull has sequence 1, which starts at the cursors. */
  restart = false;

  readonly #leases: Leases;
  readonly #ownership: Ownership;
  readonly #unanswered: Unanswered;
  #sequence = 1n;
  /** Counts all attempts. The current one has this number. */
  #pulls = 0;
  /** The pulls up to this number belong to a session that has ended. */
  #droppedAtPull = 0;
  #mayHaveStray = false;

  constructor(leases: Leases, ownership: Ownership, unanswered: Unanswered) {
    this.#leases = leases;
    this.#ownership = ownership;
    this.#unanswered = unanswered;
  }

  /** Returns the sequence of a pull that is sent now. */
  begin(): bigint {
    this.#pulls++;
    if (!this.restart) return this.#sequence;
    this.restart = false;
    this.#sequence = 1n;
    for (const [partition, position] of this.#leases.positions()) {
      if (this.#unanswered.hasNacks(partition)) continue;
      // The response will follow all nacks, even those that had no effect.
      position.awaitsRestart = false;
      position.nackSequence = 0n;
    }
    return this.#sequence;
  }

  /** Makes the next pull confirm the current response. */
  advance(): void {
    this.#sequence++;
  }

  /** Notes that a pull with an unknown outcome may still reach a coordinator. */
  expectStray(): void {
    this.#mayHaveStray = true;
  }

  noteAck(partition: number): void {
    this.#leases.position(partition).ackedAtPull = this.#pulls;
  }

  noteSessionEnd(): void {
    this.#droppedAtPull = this.#pulls;
    this.restart = true;
  }

  /** Forgets a partition's messages that are not acked, and asks for them again. */
  dropHeld(partition: number): void {
    this.#leases.releasePartition(partition);
    this.restart = true;
  }

  /** Returns the partitions whose messages are accepted. */
  accepted(response: PullResponse): Set<number> {
    const { generation, continuations, messages } = response;
    const firstOffsets = new Map<number, bigint>();
    for (const { partition, offset } of messages) if (!firstOffsets.has(partition)) firstOffsets.set(partition, offset);
    for (const partition of firstOffsets.keys()) this.#ownership.expect(partition);

    const stated: Stated[] =
      continuations.length > 0
        ? continuations
        : [...firstOffsets].map(([partition, from]) => this.#assume(partition, from, generation));
    const accepted = new Set<number>();
    for (const { partition, fence, after, nackSequence } of stated) {
      this.#leases.fence(partition, fence);
      const position = this.#leases.position(partition);
      const isOutdated = generation < position.fence || this.#pulls <= this.#droppedAtPull;
      const hasLastNack = position.nackSequence === 0n || position.nackSequence === nackSequence;
      if (isOutdated || !hasLastNack || this.#unanswered.hasNacks(partition)) continue;
      // Also without messages: the missing ones would wait for their leases to expire.
      if (after > position.received) this.restart = true;
      else accepted.add(partition);
    }
    for (const partition of firstOffsets.keys()) if (!accepted.has(partition)) this.restart = true;
    return accepted;
  }

  /**
   * Stands in for a cluster below version 6, which does not say what a response continues. It assumes the worst that
   * the member cannot rule out.
   */
  #assume(partition: number, from: bigint, generation: bigint): Stated {
    const position = this.#leases.position(partition);
    // No time limit applies: a frozen node or proxy can pass an abandoned pull on at any time.
    const mayFollowStray = this.#sequence > 1n && this.#mayHaveStray;
    const { fence, nackSequence } = position;
    const assumed = { partition, fence, nackSequence, after: mayFollowStray ? from : 0n };
    // A new generation may mean a seek. That makes no difference to an idle partition, and the others wait for the
    // assignment, which has the fence.
    const knowsFence = generation === position.generation || generation <= this.#ownership.generation;
    const isIdle =
      !this.#leases.holdsAny(partition) && !this.#unanswered.hasAcks(partition) && this.#pulls > position.ackedAtPull;
    if (!knowsFence && isIdle) assumed.fence = generation;
    const isUnknown = !knowsFence && !isIdle;
    const hasAssignments = this.#ownership.generation !== 0n;
    if (isUnknown && !hasAssignments) this.dropHeld(partition);
    if (isUnknown || position.awaitsRestart) assumed.after = noContinuation;
    return assumed;
  }
}

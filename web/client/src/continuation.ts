// In ordered mode, a response can be stale: it may predate a seek or a nack, repeat messages after a failover, or
// follow one that never arrived. The coordinator therefore says what each response continues. A member accepts a
// partition's messages if they continue what it has, and otherwise pulls again from the cursors.
//
// A node of release 0.7.0 omits the continuations while its catalog lags. Its messages then continue nothing.
//
// internal/session/continuation.go has the same rule. Both are tested with internal/session/testdata/deliveries.txt.

import type { PullResponse } from "./api.js";
import type { Leases } from "./leases.js";
import type { Ownership } from "./ownership.js";

/** Numbers a member's pulls, and decides which partitions of a response continue what it has. It does no I/O. */
export class PullSequence {
  /** The next pull has sequence 1, which starts at the cursors. */
  restart = false;

  readonly #leases: Leases;
  readonly #ownership: Ownership;
  readonly #hasNacks: (partition: number) => boolean;
  #sequence = 1n;
  /** Counts all attempts. The current one has this number. */
  #pulls = 0;
  /** The pulls up to this number belong to a session that has ended. */
  #droppedAtPull = 0;

  /** `hasNacks` says whether a partition has nacks that are queued or have no response yet. */
  constructor(leases: Leases, ownership: Ownership, hasNacks: (partition: number) => boolean) {
    this.#leases = leases;
    this.#ownership = ownership;
    this.#hasNacks = hasNacks;
  }

  /** Returns the sequence of a pull that is sent now. */
  begin(): bigint {
    this.#pulls++;
    if (!this.restart) return this.#sequence;
    this.restart = false;
    this.#sequence = 1n;
    for (const [partition, position] of this.#leases.positions()) {
      if (this.#hasNacks(partition)) continue;
      // The response will follow all nacks, even those that had no effect.
      position.nackSequence = 0n;
    }
    return this.#sequence;
  }

  /** Makes the next pull confirm the current response. */
  advance(): void {
    this.#sequence++;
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
    const partitions = new Set(messages.map(({ partition }) => partition));
    for (const partition of partitions) this.#ownership.expect(partition);

    const accepted = new Set<number>();
    for (const { partition, fence, after, nackSequence } of continuations) {
      this.#leases.fence(partition, fence);
      const position = this.#leases.position(partition);
      const isOutdated = generation < position.fence || this.#pulls <= this.#droppedAtPull;
      const hasLastNack = position.nackSequence === 0n || position.nackSequence === nackSequence;
      if (isOutdated || !hasLastNack || this.#hasNacks(partition)) continue;
      // Also without messages: the missing ones would wait for their leases to expire.
      if (after > position.received) this.restart = true;
      else accepted.add(partition);
    }
    for (const partition of partitions) if (!accepted.has(partition)) this.restart = true;
    return accepted;
  }
}

import type { Lease, Leases } from "./leases.js";

/**
 * The state of a member that starts no more messages, and leaves after its running handlers.
 * Its heartbeats pass its idle partitions, or in shared mode its unstarted messages, to other members.
 */
export class Drain {
  readonly #leases: Leases;
  readonly #busyPartitions: () => number[];
  #reported: { busy: number; pullResponses: number } | undefined;

  constructor(leases: Leases, busyPartitions: () => number[]) {
    this.#leases = leases;
    this.#busyPartitions = () => (leases.isOrdered ? busyPartitions() : []);
  }

  /** Reports whether a heartbeat would pass on more than the last one did. */
  hasNews(pullResponses: number): boolean {
    return pullResponses !== this.#reported?.pullResponses || this.#busyPartitions().length < this.#reported.busy;
  }

  /** Returns the drain of the heartbeat that is being sent. */
  report(pullResponses: number): { busyPartitions: number[]; unstarted: Lease[] } {
    const leases = this.#leases;
    const busyPartitions = this.#busyPartitions();
    this.#reported = { busy: busyPartitions.length, pullResponses };
    const unstarted = leases.isOrdered ? [] : leases.all().filter((lease) => leases.isQueued(lease));
    return { busyPartitions, unstarted };
  }
}

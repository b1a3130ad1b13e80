import type { Condition } from "./async.js";
import { monotonicNow } from "./clock.js";
import type { PartitionCallbackOptions } from "./options.js";

/** Calls a user's function and passes its exception or rejection to `onFailure`. The result never rejects. */
export async function callSafely<T>(
  callback: ((argument: T) => unknown) | undefined,
  argument: T,
  onFailure: (error: unknown) => void,
): Promise<void> {
  try {
    await callback?.(argument);
  } catch (error) {
    onFailure(error);
  }
}

/** Runs the callbacks of each partition in order. One that hangs holds up only its own partitions. */
export class PartitionCallbacks {
  readonly isUsed: boolean;
  readonly #options: PartitionCallbackOptions;
  readonly #onFailure: (error: unknown) => void;
  readonly #changed: Condition;
  /** The changes that wait for their callback. A partition that is in both was lost first. */
  readonly #gained = new Set<number>();
  readonly #lost = new Set<number>();
  /** The partitions that the user knows as gained. */
  readonly #reported = new Set<number>();
  readonly #inCallback = new Set<number>();
  #isClosed = false;

  constructor(options: PartitionCallbackOptions, changed: Condition, onFailure: (error: unknown) => void) {
    this.isUsed = Boolean(options.onPartitionsGained ?? options.onPartitionsLost);
    this.#options = options;
    this.#changed = changed;
    this.#onFailure = onFailure;
  }

  /** Reports whether a partition's messages must wait for a callback. */
  delays(partition: number): boolean {
    return this.#gained.has(partition) || this.#inCallback.has(partition);
  }

  note(partition: number, isGained: boolean): void {
    if (!this.isUsed || this.#isClosed) return;
    if (isGained) {
      this.#gained.add(partition);
    } else {
      this.#gained.delete(partition); // no handler has run since that gain
      if (this.#reported.has(partition)) this.#lost.add(partition);
    }
    // The changes of one response share a call.
    queueMicrotask(() => this.#dispatch());
  }

  /** Reports all partitions as lost, and waits for the callbacks for a limited time. */
  async close(timeoutMs: number): Promise<void> {
    for (const partition of [...this.#gained, ...this.#reported]) this.note(partition, false);
    this.#isClosed = true;
    const deadline = monotonicNow() + timeoutMs;
    while (this.#lost.size + this.#inCallback.size > 0 && monotonicNow() < deadline) {
      await this.#changed.wait(undefined, deadline - monotonicNow());
    }
  }

  #dispatch(): void {
    const lost = this.#claim(this.#lost);
    for (const partition of lost) this.#reported.delete(partition);
    void this.#call(this.#options.onPartitionsLost, lost);

    const gained = this.#claim(this.#gained);
    for (const partition of gained) this.#reported.add(partition);
    void this.#call(this.#options.onPartitionsGained, gained);
  }

  /** Removes and returns the waiting partitions for which no callback runs. */
  #claim(waiting: Set<number>): number[] {
    const partitions = [...waiting].filter((partition) => !this.#inCallback.has(partition));
    for (const partition of partitions) {
      waiting.delete(partition);
      this.#inCallback.add(partition);
    }
    return partitions.sort((a, b) => a - b);
  }

  async #call(callback: ((partitions: number[]) => unknown) | undefined, partitions: number[]): Promise<void> {
    if (partitions.length === 0) return;
    await callSafely(callback, [...partitions], this.#onFailure);
    for (const partition of partitions) this.#inCallback.delete(partition);
    this.#dispatch();
    this.#changed.notify();
  }
}

// The same as the Go package internal/session. A handler's error fails its whole batch, although one message may be
// the cause. Two limits find that message in a few calls, and keep the others from becoming dead letters with it:
//
// - The limit by attempt falls from the full size to 1, which it reaches on the last attempt or the fifth. It needs no
//   memory, so it holds for any member.
// - Where an order is kept, only the first message of a partition or key uses an attempt. The subscriber therefore
//   remembers the offsets of its last failed batches, and takes them again in quarters.
//
// After an outage, thousands of good messages have such limits. Each success of a limited batch therefore doubles a
// floor under them, until the next failure. It does not apply to a last attempt.

/** The attempt from which a message is alone, however many it may have. */
const maxSteps = 5;
/** The number of batches into which a failed one is divided. */
const parts = 4;
/** A number of failed calls in a row that the search for one bad message does not reach. */
const outageAfter = maxSteps + 1;
/** How many failed batches of a partition are remembered. With key order, several keys fail in turns. */
const maxRanges = 8;

/** The size of the largest batch that may contain a message, apart from the floor. It is alone on its last attempt. */
export type BatchLimit = number | "none" | "alone";

interface Place {
  readonly partition: number;
  readonly offset: bigint;
}

/** The part of a partition that a failed batch has covered. */
interface FailedRange {
  first: bigint;
  last: bigint;
  limit: number;
}

/** Makes a subscriber's batches smaller after failures. */
export class BatchLimiter {
  readonly #batchSize: number;
  readonly #failed = new Map<number, FailedRange[]>();
  /** The least size of a limited batch. */
  #floor = 0;
  /** Failed calls in a row. */
  #failures = 0;

  constructor(batchSize: number) {
    this.#batchSize = batchSize;
  }

  /** Returns the limit of a message. `maxAttempts` is 0 if there is no limit. */
  limit({ partition, offset, attempt }: Place & { readonly attempt: number }, maxAttempts: number): BatchLimit {
    const isLast = maxAttempts !== 0 && attempt >= Math.max(maxAttempts, 2);
    if (isLast) return "alone";
    let limit = this.#limitByAttempt(attempt, maxAttempts);
    for (const range of this.#failed.get(partition) ?? []) {
      if (range.first <= offset && offset <= range.last) limit = Math.min(limit, range.limit);
    }
    return limit >= this.#batchSize ? "none" : limit;
  }

  /** Returns a limit as a size under the current floor, or Infinity for a full batch. */
  size(limit: BatchLimit): number {
    if (limit === "none") return Infinity;
    return limit === "alone" ? 1 : Math.max(limit, this.#floor);
  }

  /** Notes a successful batch, in which so many messages had a limit. */
  noteSuccess(limited: number): void {
    const doubled = Math.min(Math.max(this.#floor, 2 * limited), this.#batchSize);
    this.#floor = this.#failures >= outageAfter ? this.#batchSize : doubled;
    this.#failures = 0;
  }

  /** A first attempt has the full size even if it is the only one. */
  #limitByAttempt(attempt: number, maxAttempts: number): number {
    if (attempt <= 1) return this.#batchSize;
    const steps = maxAttempts === 0 ? maxSteps : Math.min(Math.max(maxAttempts, 2), maxSteps);
    const stepsLeft = Math.max(0, steps - attempt);
    return Math.floor(this.#batchSize ** (stepsLeft / (steps - 1)));
  }

  /** Notes the messages of a batch that the handler's error has failed. */
  noteFailure(messages: readonly Place[]): void {
    this.#floor = 0;
    this.#failures++;
    const covered = new Map<number, FailedRange>();
    const limit = Math.ceil(messages.length / parts);
    for (const { partition, offset } of messages) {
      const range = covered.get(partition) ?? { first: offset, last: offset, limit };
      if (offset < range.first) range.first = offset;
      if (offset > range.last) range.last = offset;
      covered.set(partition, range);
    }
    for (const [partition, range] of covered) {
      const ranges = [...(this.#failed.get(partition) ?? []), range];
      this.#failed.set(partition, ranges.slice(-maxRanges));
    }
  }
}

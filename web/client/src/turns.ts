import { nextTask } from "./async.js";
import { monotonicNow } from "./clock.js";

/** How long handlers may run in a row before the event loop gets a turn. */
const maxBusyMs = 10;
/** The longest pause after a turn. It is enough for a request to a nearby node. */
const maxPauseMs = 50;

/**
 * Handlers that never wait for I/O follow each other as microtasks, so that no timer or response gets through and the
 * session expires. A subscriber therefore gives the event loop a turn between them.
 */
export class Turns {
  #lastTurn = monotonicNow();

  get isDue(): boolean {
    return monotonicNow() - this.#lastTurn >= maxBusyMs;
  }

  /**
   * Resolves in a later task. A request takes several turns, and the session might not outlast a handler between each
   * two of them. So while `isHeartbeatLate` holds, the pause goes on for up to a tenth of the time since the last one.
   */
  async take(isHeartbeatLate: () => boolean): Promise<void> {
    const start = monotonicNow();
    const end = start + Math.min(maxPauseMs, (start - this.#lastTurn) / 10);
    do await nextTask();
    while (isHeartbeatLate() && monotonicNow() < end);
    this.#lastTurn = monotonicNow();
  }
}

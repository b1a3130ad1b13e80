import { monotonicNow } from "./clock.js";
import { onAbort } from "./signal.js";

/** Lets tasks wait for a change of shared state. Waiters must check their condition again in a loop. */
export class Condition {
  readonly #waiters = new Set<() => void>();

  /** Resolves at the next `notify`, after the timeout, or when the signal aborts. It never rejects. */
  wait(signal?: AbortSignal, timeoutMs?: number): Promise<void> {
    return new Promise((resolve) => {
      if (signal?.aborted) return resolve();
      const wake = () => {
        clearTimeout(timer);
        stopWatching();
        this.#waiters.delete(wake);
        resolve();
      };
      const timer = timeoutMs === undefined ? undefined : setTimeout(wake, Math.max(0, timeoutMs));
      const stopWatching = onAbort(signal, wake);
      this.#waiters.add(wake);
    });
  }

  notify(): void {
    for (const wake of this.#waiters) wake();
  }
}

/**
 * A condition that changes with every message. Handlers that wait for no I/O follow each other within one task, during
 * which no request gets anywhere. Waking the loops that make requests would cost more than such a handler.
 */
export class FrequentCondition extends Condition {
  /** Is notified once for all changes of a task, after that task. */
  readonly perTask = new Condition();
  #isScheduled = false;

  override notify(): void {
    super.notify();
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    void nextTask().then(() => {
      this.#isScheduled = false;
      this.perTask.notify();
    });
  }
}

/** Resolves in a later task. It uses no timer, because browsers delay those by up to a minute in a hidden tab. */
export function nextTask(): Promise<void> {
  const { setImmediate } = globalThis as { setImmediate?: (callback: () => void) => unknown };
  return new Promise((resolve) => {
    if (setImmediate) return void setImmediate(resolve);
    const { port1, port2 } = new MessageChannel();
    port1.onmessage = () => resolve(port1.close());
    port2.postMessage(undefined);
  });
}

/** Resolves after the delay, or earlier if the signal aborts. */
export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return new Condition().wait(signal, ms);
}

/** Settles like the promise, unless the signal aborts or the time runs out first. It then throws `giveUp()`. */
export function within<T>(
  promise: T | Promise<T>,
  { signal, timeoutMs }: { signal?: AbortSignal; timeoutMs?: number },
  giveUp: () => Error,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const cleanUp = () => {
      clearTimeout(timer);
      stopWatching();
    };
    const fail = () => {
      cleanUp();
      reject(giveUp());
    };
    const timer = timeoutMs ? setTimeout(fail, timeoutMs) : undefined;
    const stopWatching = onAbort(signal, fail);
    Promise.resolve(promise).finally(cleanUp).then(resolve, reject);
    if (signal?.aborted) fail();
  });
}

/** Returns the delay after consecutive failures: exponential with full jitter, plus the broker's hint. */
export function backoffMs(failures: number, retryAfterMs = 0): number {
  return Math.random() * Math.min(2000, 10 * 2 ** failures) + Math.min(retryAfterMs, 60_000);
}

/** Reports whether an attempt used nearly all of its timeout. The broker gives up shortly before the client does. */
export function ranOutOfTime(began: number, timeoutMs: number): boolean {
  return monotonicNow() - began >= timeoutMs * 0.9;
}

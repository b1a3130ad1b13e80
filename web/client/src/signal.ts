// Node.js warns of a leak at the eleventh listener of a signal. Applications share one signal among any number of
// subscribers, producers and calls, so the client adds at most one listener to each.

interface Watch {
  callbacks: Set<() => void>;
  listener: () => void;
}

const watches = new WeakMap<AbortSignal, Watch>();

/** Calls back when the signal aborts, unless it has already. The result cancels that. */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (!signal) return () => {};
  const { callbacks, listener } = watches.get(signal) ?? startWatch(signal);
  callbacks.add(callback);
  return () => {
    const wasLast = callbacks.delete(callback) && callbacks.size === 0;
    if (!wasLast) return;
    signal.removeEventListener("abort", listener);
    watches.delete(signal);
  };
}

function startWatch(signal: AbortSignal): Watch {
  const callbacks = new Set<() => void>();
  const watch = { callbacks, listener: () => callbacks.forEach((callback) => callback()) };
  signal.addEventListener("abort", watch.listener);
  watches.set(signal, watch);
  return watch;
}

/** Runs a task with a controller of its own, which follows the signal. The task can add listeners to it. */
export async function withOwnSignal<T>(
  signal: AbortSignal | undefined,
  task: (own: AbortController) => Promise<T>,
): Promise<T> {
  const own = new AbortController();
  const follow = (): void => own.abort(signal?.reason);
  const stopWatching = onAbort(signal, follow);
  if (signal?.aborted) follow();
  try {
    return await task(own);
  } finally {
    stopWatching();
  }
}

import { Code } from "@connectrpc/connect";
import { sleep } from "./async.js";
import { monotonicNow } from "./clock.js";
import { TapedeckError } from "./errors.js";

/** How long nothing may come from a node that owes a response, and how long it then has to answer a health check. */
const quietMs = 2000;

interface Watcher {
  since: number;
  onFrozen: (error: TapedeckError) => void;
}

/** Tells a frozen node, which takes requests and never responds, from one that is busy or holds a long poll. */
export class NodeHealth {
  readonly #url: string;
  readonly #fetch: typeof fetch;
  readonly #all: () => NodeHealth[];
  /** The oldest comes first. */
  readonly #watchers = new Set<Watcher>();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #check: AbortController | undefined;
  #heardAt = -Infinity;
  #isFrozen = false;

  /** `all` returns the client's nodes, including this one. */
  constructor(url: string, next: typeof fetch, all: () => NodeHealth[]) {
    this.#all = all;
    this.#url = url;
    this.#fetch = next;
  }

  /** Notes that a response, or a part of one, has arrived. */
  heard(): void {
    this.#heardAt = monotonicNow();
    this.#isFrozen = false;
    this.#check?.abort();
  }

  /** Reports whether the last check got no response. It then starts another, so that a thawed node is used again. */
  seemsFrozen(): boolean {
    if (this.#isFrozen) void this.#runCheck();
    return this.#isFrozen;
  }

  /** Calls back if the node is found to be frozen. The result cancels that. */
  onFrozen(onFrozen: Watcher["onFrozen"]): () => void {
    const watcher = { since: monotonicNow(), onFrozen };
    this.#watchers.add(watcher);
    this.#timer ??= setTimeout(this.#checkIfQuiet, quietMs);
    return () => {
      this.#watchers.delete(watcher);
      if (this.#watchers.size > 0) return;
      // Nothing may keep the process alive.
      clearTimeout(this.#timer);
      this.#timer = undefined;
      this.#check?.abort();
    };
  }

  /** Waits for a request, and aborts it through its controller if the node is found to be frozen. */
  async watch<T>(own: AbortController, request: Promise<T>): Promise<T> {
    let frozen: TapedeckError | undefined;
    const stopWatching = this.onFrozen((error) => {
      frozen = error;
      own.abort();
    });
    try {
      return await request;
    } catch (error) {
      throw frozen ?? error;
    } finally {
      stopWatching();
    }
  }

  readonly #checkIfQuiet = (): void => {
    const [oldest] = this.#watchers;
    const remainingMs = Math.max(oldest!.since, this.#heardAt) + quietMs - monotonicNow();
    this.#timer = setTimeout(this.#checkIfQuiet, remainingMs > 0 ? remainingMs : quietMs / 4);
    if (remainingMs <= 0) void this.#runCheck();
  };

  async #runCheck(): Promise<void> {
    if (this.#check) return;
    const check = (this.#check = new AbortController());
    const began = monotonicNow();
    const others = this.#all().filter((node) => node !== this);
    void this.#askNode(check.signal);
    await waitInSteps(quietMs / 2, check.signal);
    if (!check.signal.aborted) for (const other of others) void other.#askNode(check.signal);
    await waitInSteps(quietMs / 2, check.signal);
    this.#check = undefined;
    // If no node answers, the client's own uploads may fill the link, and they would start again at the next node.
    const isLinkBusy = others.every((other) => other.#heardAt < began);
    const isFrozen = !check.signal.aborted && !isLinkBusy;
    check.abort();
    if (!isFrozen) return;
    this.#isFrozen = true;
    const error = new TapedeckError(Code.Unavailable, `${this.#url} accepts connections but does not respond`);
    for (const { onFrozen } of [...this.#watchers]) onFrozen(error);
  }

  async #askNode(signal: AbortSignal): Promise<void> {
    try {
      const next = this.#fetch; // a browser refuses to run its fetch as a method
      const response = await next(`${this.#url.replace(/\/$/, "")}/healthz`, { signal });
      await response.arrayBuffer();
    } catch {
      // A browser may hide the response, and a node that is down fails its requests by itself.
    }
    if (!signal.aborted) this.heard();
  }
}

/** After a blocked event loop, a single timer would fire before a response that has arrived is read. */
async function waitInSteps(ms: number, signal: AbortSignal): Promise<void> {
  const steps = 4;
  for (let step = 0; step < steps; step++) await sleep(ms / steps, signal);
}

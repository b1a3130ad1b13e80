import { TapedeckError, type Message, type Tail, type TailCursor } from "@tapedeck/client";
import { useEffect, useMemo, useState, useSyncExternalStore } from "react";
import { sum } from "../format";
import { countMessages } from "./gaps";
import { max, maxMergedPartitions, readPage, retainedRanges } from "./messages";
import { client } from "./session";

export const tailSize = 200;
const renderMs = 250;
const retryMs = 1000;

export interface LiveMessages {
  /** Newest first. */
  messages: Message[];
  /** The number of offsets that were passed because messages arrived faster than the page shows them. */
  skipped: bigint;
}

const offsetsOf = ({ positions }: TailCursor) =>
  new Map(positions.flatMap((p) => ("offset" in p ? [[p.partition, p.offset] as const] : [])));

/** The newest messages of one or all partitions. It keeps its place while it does not run. */
class Feed {
  #state: LiveMessages | undefined;
  #cursor: TailCursor | undefined;
  #tail: Tail | undefined;
  /** Why the last run has ended, until the next one has a tail. */
  #failure: Error | undefined;

  constructor(
    readonly topic: string,
    readonly topicId: bigint,
    readonly partition: number | undefined,
  ) {}

  get snapshot() {
    return { data: this.#state, error: this.#failure ?? this.#tail?.trouble ?? null };
  }

  fail(error: Error): void {
    this.#failure = error;
  }

  #shows(partition: number): boolean {
    return this.partition === undefined || this.partition === partition;
  }

  /** Reads until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    if (!this.#cursor) await this.#loadNewestPage(signal);
    while (!signal.aborted) {
      this.#tail = await client.tail(this.topic, { from: this.#cursor, maxMessages: tailSize, signal });
      this.#failure = undefined;
      const restMs = await this.#readUntilTooFast(this.#tail).finally(() => (this.#cursor = this.#tail!.cursor));
      await new Promise((resolve) => setTimeout(resolve, restMs));
      await this.#skipBacklog(this.#cursor!, signal);
    }
  }

  async #loadNewestPage(signal: AbortSignal): Promise<void> {
    const topic = await client.admin.getTopic({ topic: this.topic }, { signal });
    const { cursor } = await client.tail(this.topic, { signal });
    const ends = offsetsOf(cursor);
    const ranges = retainedRanges(topic, this.partition)
      .map((range) => ({ ...range, to: ends.get(range.partition) ?? range.from }))
      .filter(({ from, to }) => from < to);
    const merged = ranges.length <= maxMergedPartitions ? ranges : [];
    const { messages } = await readPage(this.topic, merged, { newestFirst: true }, signal);
    signal.throwIfAborted();
    this.#state = { messages, skipped: 0n };
    this.#cursor = { ...cursor, topicId: this.topicId };
  }

  /** Stops when more messages arrive in a second than the page holds, and returns the rest of that second. */
  async #readUntilTooFast(tail: Tail): Promise<number> {
    let secondEnds = 0;
    let count = 0;
    for await (const message of tail) {
      const { messages, skipped } = this.#state!;
      if (this.#shows(message.partition))
        this.#state = { messages: [message, ...messages.slice(0, tailSize - 1)], skipped };
      if (performance.now() >= secondEnds) {
        secondEnds = performance.now() + 1000;
        count = 0;
      }
      if (++count > tailSize) return secondEnds - performance.now();
    }
    return 0;
  }

  /** Moves the cursor so that no more messages are left to read than the page holds. */
  async #skipBacklog(cursor: TailCursor, signal: AbortSignal): Promise<void> {
    const ends = offsetsOf((await client.tail(this.topic, { signal })).cursor);
    const offsets = offsetsOf(cursor);
    const behind = [...ends].filter(([partition, end]) => end > (offsets.get(partition) ?? 0n));
    const shown = behind.filter(([partition]) => this.#shows(partition));
    const share = BigInt(Math.floor(tailSize / Math.max(1, shown.length)));
    const moved = behind.map(([partition, end]) => {
      const from = offsets.get(partition) ?? 0n;
      return { partition, from, offset: this.#shows(partition) ? max(from, end - share) : end };
    });
    const { partitions } = await client.admin.getTopic({ topic: this.topic }, { signal });
    const passed = sum(moved, ({ partition, from, offset }) =>
      this.#shows(partition) ? countMessages(partitions[partition] ?? { gaps: [] }, from, offset) : 0n,
    );
    const positions = new Map([...cursor.positions, ...moved].map((p) => [p.partition, p]));
    signal.throwIfAborted();
    this.#state = { messages: this.#state!.messages, skipped: this.#state!.skipped + passed };
    this.#cursor = { ...cursor, positions: [...positions.values()] };
  }
}

function onVisibilityChange(notify: () => void): () => void {
  document.addEventListener("visibilitychange", notify);
  return () => document.removeEventListener("visibilitychange", notify);
}

interface Shown {
  data: LiveMessages | undefined;
  error: Error | null;
  dataUpdatedAt: number;
}

/** Follows a topic. The result has the shape of a query. */
export function useLiveMessages(topic: string, topicId: bigint, partition: number | undefined, paused: boolean) {
  const feed = useMemo(() => new Feed(topic, topicId, partition), [topic, topicId, partition]);
  const [shown, setShown] = useState<Shown>({ ...feed.snapshot, dataUpdatedAt: 0 });
  const [attempt, setAttempt] = useState(0);
  // Over HTTP/1.1 all tabs share six connections, so a hidden tab gives its own up.
  const isHidden = useSyncExternalStore(onVisibilityChange, () => document.hidden);
  useEffect(() => {
    if (paused || isHidden) return;
    const stop = new AbortController();
    const show = ({ data, error }: Omit<Shown, "dataUpdatedAt">) => {
      const now = Date.now();
      setShown((last) => {
        if (last.data === data && last.error === error) return last;
        // A tail is current until its first error.
        return { data, error, dataUpdatedAt: last.error && error ? last.dataUpdatedAt : now };
      });
    };
    let timer = setInterval(() => show(feed.snapshot), renderMs);
    feed.run(stop.signal).catch((error: Error) => {
      if (stop.signal.aborted) return;
      clearInterval(timer);
      feed.fail(error);
      show(feed.snapshot);
      if (error instanceof TapedeckError && error.retryable) timer = setTimeout(() => setAttempt(attempt + 1), retryMs);
    });
    return () => {
      stop.abort();
      clearInterval(timer);
    };
  }, [feed, paused, isHidden, attempt]);
  return { ...shown, refetch: () => setAttempt(attempt + 1) };
}

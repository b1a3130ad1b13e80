import type { CallOptions } from "@connectrpc/connect";
import type { RedriveResponse } from "./api.js";
import { callback, flag, options, position, signal, text } from "./check.js";
import type { Connection } from "./connection.js";
import { invalid } from "./errors.js";

export interface RedriveOptions {
  /** @deprecated It states the default. Leave `to` out instead. */
  onlyFailed?: boolean;
  /**
   * Publishes to this topic, for all of its subscriptions and readers. Without it, only the subscription in which a
   * message failed gets it.
   */
  to?: string;
  /** Republishes only this message, even if it does not wait. */
  message?: { partition: number; offset: bigint };
  /** @deprecated Messages that cannot be republished always keep waiting. */
  keepSkipped?: boolean;
  /** Reports what the redrive would do now, and changes nothing. */
  dryRun?: boolean;
  /** Gets the outcome of each request, with its warnings and the reasons for skipped messages. */
  onProgress?: (response: RedriveResponse) => void;
  signal?: AbortSignal;
}

const redriveOptions = options<RedriveOptions>("redrive", {
  onlyFailed: flag,
  to: text,
  message: position,
  keepSkipped: flag,
  dryRun: flag,
  onProgress: callback,
  signal,
});

/** The counts miss the messages of a request whose response was lost. */
export interface RedriveResult {
  redriven: number;
  skipped: number;
}

/** Returns the position of the named message, or else the present end of each partition that has messages. */
export async function selectLetters(
  connection: Connection,
  topic: string,
  { message, signal }: Pick<RedriveOptions, "message" | "signal">,
): Promise<{ partition: number; offset?: bigint; endOffset?: bigint }[]> {
  if (message) return [message];
  const { partitions } = await connection.admin.getTopic({ topic }, { signal });
  return partitions
    .filter((p) => p.error || p.highWatermark > p.logStart)
    .map((p) => ({ partition: p.partition, endOffset: p.highWatermark }));
}

export async function redrive(connection: Connection, topic: string, given?: RedriveOptions): Promise<RedriveResult> {
  const { onlyFailed, to, message, keepSkipped, dryRun, onProgress, signal } = redriveOptions(given);
  if (onlyFailed === false && !to) throw invalid("onlyFailed", "cannot be false; name a topic with `to` instead");
  if (keepSkipped === false) throw invalid("keepSkipped", "cannot be false; dismiss the skipped messages instead");
  // Nodes of release 0.7.0 have other defaults.
  const settings = { topic, toTopic: to, onlyFailedSubscription: onlyFailed ?? !to, keepSkipped: true };
  const result = { redriven: 0, skipped: 0 };
  for (const part of await selectLetters(connection, topic, { message, signal })) {
    const request = { ...part, ...settings, startOffset: 0n };
    const step = async (call: CallOptions) => {
      if (!dryRun) return connection.redriveOnce.redrive(request, call);
      const preview = await connection.deadLettersOnce.previewRedrive({ redrive: request }, call);
      return preview.outcome!;
    };
    for (let more = true; more;) {
      const response = await connection.retry(step, { signal, idempotent: dryRun === true || !message });
      if (response.nextOffset > request.startOffset) request.startOffset = response.nextOffset;
      result.redriven += response.redriven;
      result.skipped += response.skipped.length;
      onProgress?.(response);
      more = response.remaining > 0n;
    }
  }
  return result;
}

import type { RedriveResponse } from "./api.js";
import type { Connection } from "./connection.js";
import { checkFields } from "./fields.js";
import { checkPosition } from "./options.js";

export interface RedriveOptions {
  /** Delivers each message only to the subscription in which it failed. */
  onlyFailed?: boolean;
  /** Republishes to this topic instead of each message's origin. */
  to?: string;
  /** Republishes only this message, even if a redrive has passed it. */
  message?: { partition: number; offset: bigint };
  /** Gets the outcome of each request, with its warnings and the reasons for skipped messages. */
  onProgress?: (response: RedriveResponse) => void;
  signal?: AbortSignal;
}

/** The counts miss the messages of a request whose response was lost. */
export interface RedriveResult {
  redriven: number;
  skipped: number;
}

export async function redrive(
  connection: Connection,
  topic: string,
  options: RedriveOptions = {},
): Promise<RedriveResult> {
  checkFields(options, { owner: "redrive", fields: ["onlyFailed", "to", "message", "onProgress", "signal"] });
  const { onlyFailed, to, message, onProgress, signal } = options;
  if (message) checkPosition("message", message);
  const result = { redriven: 0, skipped: 0 };
  const parts = message
    ? [{ partition: message.partition, offset: message.offset }]
    : (await connection.admin.getTopic({ topic }, { signal })).partitions
        .filter((p) => p.error || p.highWatermark > p.logStart)
        .map((p) => ({ partition: p.partition, endOffset: p.highWatermark }));
  for (const part of parts) {
    const request = { ...part, topic, toTopic: to, onlyFailedSubscription: onlyFailed };
    for (let more = true; more;) {
      const response = await connection.retry((call) => connection.redriveOnce.redrive(request, call), {
        signal,
        idempotent: !message,
      });
      result.redriven += response.redriven;
      result.skipped += response.skipped.length;
      onProgress?.(response);
      more = response.remaining > 0n;
    }
  }
  return result;
}

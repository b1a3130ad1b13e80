import type { MessageInitShape } from "@bufbuild/protobuf";
import type { SeekRequestSchema, SeekResponse } from "./api.js";
import type { Connection } from "./connection.js";
import { invalid } from "./errors.js";
import { checkFields } from "./fields.js";
import { toTimestamp } from "./message.js";

/**
 * A position to move cursors to. A Date selects the first message appended at or after that time. `eventTime`
 * selects the first message whose event time, or append time if it has none, is at or after it.
 */
export type SeekTarget =
  | "earliest"
  | "latest"
  | Date
  | { eventTime: Date }
  | { snapshot: string }
  | { offsets: { partition: number; offset: bigint }[] };

export interface SeekOptions {
  /** The partitions to move. Default: all. */
  partitions?: number[];
  signal?: AbortSignal;
}

export async function seek(
  connection: Connection,
  subscription: string,
  target: SeekTarget,
  options: SeekOptions = {},
): Promise<SeekResponse> {
  checkFields(options, { owner: "seek", fields: ["partitions", "signal"] });
  const { partitions, signal } = options;
  const request = { subscription, partitions, target: encodeTarget(target) };
  return connection.retry((call) => connection.pubsubOnce.seek(request, call), { signal, idempotent: false });
}

function encodeTarget(target: SeekTarget): MessageInitShape<typeof SeekRequestSchema>["target"] {
  if (target === "earliest" || target === "latest") return { case: target, value: {} };
  if (target instanceof Date) return { case: "time", value: toTimestamp("target", target) };
  if (typeof target !== "object")
    throw invalid("target", 'use "earliest", "latest", a Date, { eventTime }, { snapshot } or { offsets }');
  if ("partitions" in target || "partition" in target)
    throw invalid("target", "cannot select partitions; pass { partitions } as the next argument");
  checkFields(target, { owner: "seek's target", fields: ["eventTime", "snapshot", "offsets"] });
  if ("offsets" in target && Array.isArray(target.offsets))
    for (const entry of target.offsets) checkFields(entry, { owner: "offsets", fields: ["partition", "offset"] });
  if ("eventTime" in target) return { case: "eventTime", value: toTimestamp("eventTime", target.eventTime) };
  return "snapshot" in target ? { case: "snapshot", value: target.snapshot } : { case: "offsets", value: target };
}

import type { MessageInitShape } from "@bufbuild/protobuf";
import type { SeekRequestSchema, SeekResponse } from "./api.js";
import { array, integer, kindOf, options, position, signal, text, timestamp } from "./check.js";
import type { Connection } from "./connection.js";
import { invalid } from "./errors.js";
import { checkFields } from "./fields.js";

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

const seekOptions = options<SeekOptions>("seek", {
  partitions: (field, value) => {
    const partitions = array(field, value).map((item) => integer(field, item));
    // The broker would take an empty selection for all partitions.
    if (partitions.length === 0) throw invalid(field, "must be omitted or not empty");
    return partitions;
  },
  signal,
});

export async function seek(
  connection: Connection,
  subscription: string,
  target: SeekTarget,
  given?: SeekOptions,
): Promise<SeekResponse> {
  const { partitions, signal } = seekOptions(given);
  const request = { subscription, partitions, target: encodeTarget(target) };
  return connection.retry((call) => connection.pubsubOnce.seek(request, call), { signal, idempotent: false });
}

function encodeTarget(target: SeekTarget): MessageInitShape<typeof SeekRequestSchema>["target"] {
  if (target === "earliest" || target === "latest") return { case: target, value: {} };
  if (kindOf(target) === "Date") return { case: "time", value: timestamp("target", target) };
  if (kindOf(target) !== "Object")
    throw invalid("target", 'must be "earliest", "latest", a Date, { eventTime }, { snapshot } or { offsets }');
  if ("partitions" in target || "partition" in target)
    throw invalid("target", "cannot select partitions; pass { partitions } as the next argument");
  checkFields(target, { owner: "seek's target", fields: ["eventTime", "snapshot", "offsets"] });
  if ("eventTime" in target) return { case: "eventTime", value: timestamp("eventTime", target.eventTime) };
  if ("snapshot" in target) return { case: "snapshot", value: text("snapshot", target.snapshot) };
  const offsets = array("offsets", (target as { offsets?: unknown }).offsets).map((item) => position("offsets", item));
  return { case: "offsets", value: { offsets } };
}

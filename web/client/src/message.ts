import { create } from "@bufbuild/protobuf";
import { timestampDate, timestampFromDate, type Timestamp } from "@bufbuild/protobuf/wkt";
import { MessageSchema, type FetchedMessage, type Message as WireMessage, type PulledMessage } from "./api.js";
import { invalid } from "./errors.js";
import { checkFields } from "./fields.js";

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** A message to publish. Strings are encoded as UTF-8, and `json` with `JSON.stringify`. */
export type OutgoingMessage = {
  /** Messages with the same key go to the same partition, in order. */
  key?: string | Uint8Array;
  attributes?: Record<string, string>;
  eventTime?: Date;
  /** Overrides the partition that the key selects. */
  partition?: number;
  /** Deletes the key from a compacted topic. The message must have no payload. */
  tombstone?: boolean;
} & ({ payload?: string | Uint8Array; json?: never } | { json: unknown; payload?: never });

const messageFields = ["key", "payload", "json", "attributes", "eventTime", "partition", "tombstone"];

/** A stored message. */
export class Message {
  readonly partition: number;
  readonly offset: bigint;
  readonly key: Uint8Array;
  readonly payload: Uint8Array;
  readonly attributes: Record<string, string>;
  readonly appendTime: Date;
  readonly eventTime: Date | undefined;
  /** True if the message deletes its key from a compacted topic. */
  readonly tombstone: boolean;

  constructor(wire: FetchedMessage | PulledMessage) {
    this.partition = wire.partition;
    this.offset = wire.offset;
    this.key = wire.key;
    this.payload = wire.payload;
    this.attributes = wire.attributes;
    // Rounded down, so that a seek to a message's append time includes the message.
    const { seconds = 0n, nanos = 0 } = wire.appendTime ?? {};
    this.appendTime = new Date(Number(seconds) * 1000 + Math.floor(nanos / 1e6));
    this.eventTime = wire.eventTime && timestampDate(wire.eventTime);
    this.tombstone = wire.tombstone ?? false;
  }

  /** Decodes the key as UTF-8. */
  keyText(): string {
    return decoder.decode(this.key);
  }

  /** Decodes the payload as UTF-8. */
  text(): string {
    return decoder.decode(this.payload);
  }

  /** Parses the payload. The result is not validated against `T`. */
  json<T = unknown>(): T {
    return JSON.parse(this.text()) as T;
  }
}

/** Returns a copy, so that callers can reuse their buffers. */
export function toBytes(field: string, value: string | Uint8Array = ""): Uint8Array {
  if (typeof value === "string") return encoder.encode(value);
  if (!ArrayBuffer.isView(value)) throw invalid(field, "must be a string or a Uint8Array");
  return new Uint8Array(value.buffer, value.byteOffset, value.byteLength).slice();
}

export function toTimestamp(field: string, date: Date): Timestamp {
  if (!(date instanceof Date && Math.abs(date.getTime()) <= 2 ** 33 * 1000))
    throw invalid(field, "must be a Date between the years 1698 and 2242");
  return timestampFromDate(date);
}

/** Encodes a message and checks the broker's limits, because one invalid message would fail its whole batch. */
export function encodeMessage(message: OutgoingMessage, maxBytes: number): { wire: WireMessage; bytes: number } {
  if (typeof message !== "object" || ArrayBuffer.isView(message))
    throw invalid("message", "must be an object such as { payload }");
  if (message.json !== undefined && message.payload !== undefined)
    throw invalid("json", "cannot be combined with payload");
  if (message.json === undefined && message.payload === undefined) {
    const unknown = Object.keys(message).find((name) => !messageFields.includes(name));
    if (unknown) throw invalid("payload", `is missing, and "${unknown}" is not a field; use { payload } or { json }`);
  }
  checkFields(message, { owner: "a message", fields: messageFields });
  // The copy of a Map or of Headers would be empty.
  if (typeof message.attributes?.["entries"] === "function") throw invalid("attributes", "must be a plain object");
  const key = toBytes("key", message.key);
  const payload = toBytes("payload", message.json === undefined ? message.payload : JSON.stringify(message.json));
  const attributes = { ...message.attributes };
  if (message.tombstone) {
    if (payload.length > 0) throw invalid("payload", "must be empty in a tombstone");
    // The broker would add this attribute, which counts toward the limits.
    const extras = attributes["tapedeck.kafka"];
    if (!extras?.startsWith("tombstone")) attributes["tapedeck.kafka"] = extras ? `tombstone,${extras}` : "tombstone";
  }
  if (key.length > 32768) throw invalid("key", `has ${key.length} bytes; at most 32768 are allowed`);
  const maxCount = maxBytes > 1 << 20 ? 100 : 64;
  if (Object.keys(attributes).length > maxCount) throw invalid("attributes", `at most ${maxCount} are allowed`);
  let bytes = key.length + payload.length;
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value !== "string") throw invalid("attributes", `the value of "${name}" must be a string`);
    const nameBytes = encoder.encode(name).length;
    const valueBytes = encoder.encode(value).length;
    if (nameBytes === 0 || nameBytes > 256 || valueBytes > 32768) {
      throw invalid("attributes", "a name must have 1 to 256 bytes, and a value at most 32768");
    }
    bytes += nameBytes + valueBytes + 4;
  }
  if (bytes > maxBytes) throw invalid("message", `has ${bytes} bytes; this topic allows at most ${maxBytes}`);
  const eventTime = message.eventTime && toTimestamp("eventTime", message.eventTime);
  return { wire: create(MessageSchema, { key, payload, attributes, eventTime }), bytes };
}

import { create } from "@bufbuild/protobuf";
import { timestampDate } from "@bufbuild/protobuf/wkt";
import { Code } from "@connectrpc/connect";
import { MessageSchema, type FetchedMessage, type Message as WireMessage, type PulledMessage } from "./api.js";
import { describe, flag, integer, kindOf, mustBe, record, timestamp } from "./check.js";
import { invalid, TapedeckError } from "./errors.js";
import { checkFields } from "./fields.js";

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Strings are encoded as UTF-8. */
type Bytes = string | ArrayBufferView | ArrayBufferLike;

/** A message to publish. `json` is encoded with `JSON.stringify`, and refused if that would lose a part of it. */
export type OutgoingMessage = {
  /**
   * A message whose ID was stored within the topic's ID window is not stored again, and gets the first one's result.
   * A repeat must have the same key. Without one, the ID selects the partition. A received message that is published
   * again with its ID unchanged is a copy, and is always stored.
   */
  id?: string | undefined;
  /** Messages with the same key go to the same partition, in order. */
  key?: Bytes;
  attributes?: Record<string, string>;
  eventTime?: Date;
  /** Overrides the partition that the key selects. */
  partition?: number;
  /** Deletes the key from a compacted topic. The message must have no payload. */
  tombstone?: boolean;
} & ({ payload?: Bytes; json?: never } | { json: unknown; payload?: never });

const idAttribute = "tapedeck.id";
/** Holds the ID with which a message was received. It survives a copy such as `{ ...message }`. */
const receivedId = Symbol("receivedId");

const messageFields = ["id", "key", "payload", "json", "attributes", "eventTime", "partition", "tombstone"];
/** The copy of a received message also has these fields, which do not apply to a new one. */
const messageShape = { owner: "a message", fields: [...messageFields, "offset", "appendTime", "attempt"] };

/** A stored message. It owns its bytes, so you can change them or transfer them to a worker. */
export class Message {
  readonly #partition: number;
  readonly offset: bigint;
  /** The ID that the publisher has set. */
  declare readonly id?: string;
  readonly key: Uint8Array;
  readonly payload: Uint8Array;
  readonly attributes: Record<string, string>;
  readonly appendTime: Date;
  readonly eventTime: Date | undefined;
  /** True if the message deletes its key from a compacted topic. */
  readonly tombstone: boolean;

  constructor(wire: FetchedMessage | PulledMessage) {
    this.#partition = wire.partition;
    this.offset = wire.offset;
    if (wire.id) Object.assign(this, { id: wire.id, [receivedId]: wire.id });
    // The decoded fields are views of the whole response, and a subscriber may pass the same ones again.
    this.key = new Uint8Array(wire.key);
    this.payload = new Uint8Array(wire.payload);
    this.attributes = { ...wire.attributes };
    // Rounded down, so that a seek to a message's append time includes the message.
    const { seconds = 0n, nanos = 0 } = wire.appendTime ?? {};
    this.appendTime = new Date(Number(seconds) * 1000 + Math.floor(nanos / 1e6));
    this.eventTime = wire.eventTime && timestampDate(wire.eventTime);
    this.tombstone = wire.tombstone ?? false;
  }

  /** A copy such as `{ ...message }` lacks this field, so publishing the copy routes it by its key. */
  get partition(): number {
    return this.#partition;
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
export function toBytes(field: string, value: unknown): Uint8Array {
  if (typeof value === "string") return encoder.encode(value);
  const isView = ArrayBuffer.isView(value);
  if (!isView && !kindOf(value).endsWith("ArrayBuffer")) throw mustBe(field, "a string or bytes", value);
  const buffer = (isView ? value.buffer : value) as ArrayBuffer;
  if (buffer.detached) throw invalid(field, "has been transferred");
  return (isView ? new Uint8Array(buffer, value.byteOffset, value.byteLength) : new Uint8Array(buffer)).slice();
}

/** Refuses the values that `JSON.stringify` turns into `{}`, `null` or nothing. It omits undefined and methods. */
function refuseLoss(this: Record<string, unknown>, name: string, encoded: unknown): unknown {
  // An invalid Date has encoded itself as null already.
  const value = encoded === null && kindOf(this[name]) === "Date" ? NaN : encoded;
  const isOmitted = value === undefined || typeof value === "function";
  const isKept = /^(String|Boolean|Null|Object|Array)$/.test(kindOf(value)) || Number.isFinite(value);
  if (isKept || (isOmitted && name)) return value;
  throw new TypeError(`cannot hold ${describe(value)}${name && ` in "${name}"`}`);
}

function encodePayload(message: OutgoingMessage): Uint8Array {
  const { json, payload, tombstone } = message;
  const hasPayload = payload !== undefined && payload !== null;
  if (hasPayload && json !== undefined) throw invalid("json", "cannot be combined with payload");
  if (hasPayload) return toBytes("payload", payload);
  if (json !== undefined) {
    try {
      return encoder.encode(JSON.stringify(json, refuseLoss));
    } catch (cause) {
      throw invalid("json", (cause as Error).message);
    }
  }
  // Only a message that does not mention its content is meant to be empty.
  const unset = (["json", "payload"] as const).find((name) => name in message);
  if (unset && !tombstone) throw invalid(unset, `is ${describe(message[unset])}; omit it for an empty message`);
  const names = Object.keys(message);
  const isOpaque = names.length === 0 && message.constructor?.name !== "Object";
  const hasOtherContent = !unset && names.some((name) => !messageFields.includes(name));
  if (isOpaque || hasOtherContent)
    throw invalid("payload", `is missing in { ${names.join(", ")} }; use { payload } or { json }`);
  return new Uint8Array();
}

export function checkSize(bytes: number, maxBytes: number): void {
  if (bytes > maxBytes) throw invalid("message", `has ${bytes} bytes; this topic allows at most ${maxBytes}`);
}

interface Encoded {
  wire: WireMessage;
  bytes: number;
  /** The partition that the caller chose. */
  requested: number | undefined;
}

/** Encodes a message and checks the broker's limits, because one invalid message would fail its whole batch. */
export function encodeMessage(message: OutgoingMessage, maxBytes: number): Encoded {
  // As in its copy, a received message's partition and methods are not fields of the new one.
  if (message instanceof Message) message = { ...(message as object) };
  record("message", message);
  const payload = encodePayload(message);
  if ("delayMs" in message || "at" in message) throw invalid("message", "has a due time; use schedule");
  checkFields(message, messageShape);
  const key = toBytes("key", message.key ?? "");
  const attributes = { ...record("attributes", message.attributes ?? {}) } as Record<string, string>;
  if (flag("tombstone", message.tombstone ?? false)) {
    if (payload.length > 0) throw invalid("payload", "must be empty in a tombstone");
    // The broker would add this attribute, which counts toward the limits.
    const extras = attributes["tapedeck.kafka"];
    if (!extras?.startsWith("tombstone")) attributes["tapedeck.kafka"] = extras ? `tombstone,${extras}` : "tombstone";
  }
  const id = message.id ?? undefined;
  if (id !== undefined && (typeof id !== "string" || id === "")) throw mustBe("id", "a string that is not empty", id);
  // The broker stores the ID as this attribute, which counts toward the limits. The attribute alone makes a copy.
  if (id) attributes[idAttribute] = id;
  const isCopy = receivedId in message && message[receivedId] === id;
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
  checkSize(bytes, maxBytes);
  const partition = message.partition ?? null;
  const requested = partition === null ? undefined : integer("partition", partition);
  const time = message.eventTime ?? null;
  const eventTime = time === null ? undefined : timestamp("eventTime", time);
  if (id && !isCopy) delete attributes[idAttribute];
  const wire = create(MessageSchema, { id: isCopy ? undefined : id, key, payload, attributes, eventTime });
  return { wire, bytes, requested };
}

/** Returns the bytes that select a message's partition. If they are empty, any partition will do. */
export function placementKey({ key, id }: WireMessage): Uint8Array {
  return key.length === 0 && id ? encoder.encode(id) : key;
}

/** The client's own refusal of a message ID. A node of release 0.7.0 would ignore it. */
export function idsUnsupported(): TapedeckError {
  return new TapedeckError(
    Code.FailedPrecondition,
    "a message ID needs cluster version 8; upgrade all nodes to release 0.8.0 or later, then run: tapedeck cluster upgrade",
  );
}

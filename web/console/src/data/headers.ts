/** A header of a Kafka record. Its value can be null. */
export interface Header {
  name: Uint8Array;
  value: Uint8Array | null;
}

const extrasAttribute = "tapedeck.kafka";
const continuation = "more:";

const encode = (text: string) => new TextEncoder().encode(text);

/** Throws for invalid input. */
function decodeBase64(text: string): Uint8Array {
  return Uint8Array.from(atob(text.replaceAll("-", "+").replaceAll("_", "/")), (char) => char.charCodeAt(0));
}

/** Removes an attribute and returns its value. It throws if the attribute is missing. */
function take(attributes: Map<string, string>, name: string): string {
  const value = attributes.get(name);
  if (value === undefined) throw new Error(`${name} is missing`);
  attributes.delete(name);
  return value;
}

/** Removes the attributes that list the headers, and returns their items. */
function takeItems(attributes: Map<string, string>): string[] {
  let list = take(attributes, extrasAttribute);
  const parts = Number(/(?:^|,)parts:(\d+)$/.exec(list)?.[1] ?? 0);
  for (let n = 1; n <= parts; n++) {
    const part = take(attributes, `${extrasAttribute}.${n}`);
    list += part.startsWith(continuation) ? part.slice(continuation.length) : `,${part}`;
  }
  return list.split(",");
}

/**
 * Returns the headers that a Kafka client sees, in their order, or undefined if they are just the attributes.
 * core/kafka/message.go defines the encoding.
 */
export function kafkaHeaders(attributes: Record<string, string>): Header[] | undefined {
  const rest = new Map(Object.entries(attributes));
  const headers: Header[] = [];
  try {
    for (const item of takeItems(rest)) {
      const [kind = "", encodedName = "", encodedValue = ""] = item.split(":");
      if (["tombstone", "empty-key", "time", "parts"].includes(kind)) continue;
      const name = decodeBase64(encodedName);
      if (kind === "attr") headers.push({ name, value: encode(take(rest, new TextDecoder().decode(name))) });
      else if (kind === "bytes") headers.push({ name, value: decodeBase64(encodedValue) });
      else if (kind === "null") headers.push({ name, value: null });
      else return undefined;
    }
  } catch {
    return undefined; // there is no list, or a publisher has set an invalid one
  }
  if (headers.length === 0) return undefined;
  return headers.concat([...rest].sort().map(([name, value]) => ({ name: encode(name), value: encode(value) })));
}

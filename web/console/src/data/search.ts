import type { Message } from "@tapedeck/client";
import { sum } from "../format";
import { countInRange, max, min, readBatch, type Range } from "./messages";
import { client } from "./session";

/** A message must satisfy every part that is not empty. The times are ISO 8601. */
export interface Criteria {
  text: string;
  key: string;
  /** NAME or NAME=VALUE. */
  attribute: string;
  since: string;
  until: string;
}

export interface Scan {
  matches: Message[];
  /** The offsets that are left, with the append time that each partition has reached. */
  rest: (Range & { reached: number })[];
  total: bigint;
}

/** One run of a scan ends at either limit. */
export const maxMatches = 100;
export const maxScanBytes = 64 * 1024 * 1024;
/** Counted for each message, so that empty ones reach the limit too. */
const overheadBytes = 64;

export const unscanned = (scan: Scan) => sum(scan.rest, countInRange);

function includes(data: Uint8Array, part: Uint8Array): boolean {
  if (part.length === 0) return true;
  for (let at = data.indexOf(part[0]!); at >= 0; at = data.indexOf(part[0]!, at + 1))
    if (part.every((byte, i) => data[at + i] === byte)) return true;
  return false;
}

function matcher(criteria: Criteria): (message: Message) => boolean {
  const [text, key] = [new TextEncoder().encode(criteria.text), new TextEncoder().encode(criteria.key)];
  const [, name = "", value] = /^([^=]*?)(?:\s*=\s*(.*))?$/s.exec(criteria.attribute.trim())!;
  return (m) =>
    (key.length === 0 || (m.key.length === key.length && includes(m.key, key))) &&
    (!criteria.attribute.trim() ||
      (Object.hasOwn(m.attributes, name) && (value ?? m.attributes[name]) === m.attributes[name])) &&
    includes(m.payload, text);
}

export async function startScan(topic: string, { since, until }: Criteria, signal: AbortSignal): Promise<Scan> {
  if (since && until && new Date(since) > new Date(until)) throw new Error("The start is later than the end.");
  const at = (time: string) => (time ? client.offsetsAt(topic, new Date(time), { signal }) : undefined);
  const [starts, ends] = [await at(since), await at(until)];
  const rest = (await client.admin.getTopic({ topic }, { signal })).partitions.map((p) => {
    if (p.error) throw new Error(`Partition ${p.partition} is unavailable: ${p.error.message}`);
    const from = max(p.logStart, starts?.[p.partition] ?? 0n);
    const to = max(from, min(p.highWatermark, ends?.[p.partition] ?? p.highWatermark));
    return { partition: p.partition, from, to, gaps: p.gaps, reached: 0 };
  });
  return { matches: [], rest, total: sum(rest, countInRange) };
}

/** Reads on with the partition that is furthest back in time, and reports the state after each request. */
export async function continueScan(
  topic: string,
  criteria: Criteria,
  start: Scan,
  signal: AbortSignal,
  report: (scan: Scan) => void,
): Promise<void> {
  const wanted = matcher(criteria);
  const rest = start.rest.map((range) => ({ ...range }));
  const matches = [...start.matches];
  for (let bytes = 0; bytes < maxScanBytes && matches.length < maxMatches;) {
    const [range] = rest.filter(({ from, to }) => from < to).sort((a, b) => a.reached - b.reached);
    if (!range) return;
    const { messages, next } = await readBatch(topic, range, 1000n, signal);
    range.from = next;
    for (const message of messages) {
      bytes += overheadBytes + message.key.length + message.payload.length;
      range.reached = message.appendTime.getTime();
      if (wanted(message) && matches.push(message) === maxMatches) {
        range.from = message.offset + 1n;
        break;
      }
    }
    report({ matches: [...matches], rest: rest.map((range) => ({ ...range })), total: start.total });
  }
}

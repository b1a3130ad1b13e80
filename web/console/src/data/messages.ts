import { TapedeckError, type Message, type OutgoingMessage } from "@tapedeck/client";
import type { GetTopicResponse } from "@tapedeck/client/api";
import { mapLimited } from "./concurrency";
import { countMessages, endBeforeGap, type WithGaps } from "./gaps";
import { client } from "./session";

/** The offsets [from, to) of a partition. */
export interface Range extends WithGaps {
  partition: number;
  from: bigint;
  to: bigint;
}

export const countInRange = (range: Range) => countMessages(range, range.from, range.to);

/** Reports whether compaction may have removed messages, so that offsets are not a count of them. */
export const hasGaps = (topic: GetTopicResponse) => topic.partitions.some((p) => p.compaction?.compactedEnd);

export const pageSize = 50;
export const maxMergedPartitions = 256;

export const min = (a: bigint, b: bigint) => (a < b ? a : b);
export const max = (a: bigint, b: bigint) => (a > b ? a : b);

/** Returns the retained offsets of one or all partitions, except those that are unavailable. */
export function retainedRanges(topic: GetTopicResponse, partition?: number): Range[] {
  return topic.partitions
    .filter((p) => !p.error && (partition === undefined || p.partition === partition))
    .map((p) => ({ partition: p.partition, from: p.logStart, to: p.highWatermark, gaps: p.gaps }));
}

/** Makes one request for the first messages of a range. It skips what retention or compaction has deleted. */
export async function readBatch(
  topic: string,
  { partition, from, to }: Range,
  limit: bigint,
  signal: AbortSignal,
): Promise<{ messages: Message[]; next: bigint }> {
  try {
    const maxMessages = Number(min(to - from, limit));
    const { messages, nextOffset } = await client.fetch(topic, { partition, offset: from, maxMessages, signal });
    if (nextOffset <= from) throw new Error(`Partition ${partition} has no message at offset ${from}.`);
    return { messages: messages.filter(({ offset }) => offset < to), next: min(nextOffset, to) };
  } catch (error) {
    if (!(error instanceof TapedeckError && error.reason === "OFFSET_TOO_OLD")) throw error;
    return { messages: [], next: min(BigInt(error.metadata.start ?? to), to) };
  }
}

/** Reads the first messages of a range, up to a limit. */
async function readRange(topic: string, range: Range, limit: bigint, signal: AbortSignal): Promise<Message[]> {
  const all: Message[] = [];
  for (let { from } = range; from < range.to && all.length < limit;) {
    const { messages, next } = await readBatch(topic, { ...range, from }, limit - BigInt(all.length), signal);
    all.push(...messages);
    from = next;
  }
  return all;
}

/**
 * Merges one page from the start or the end of the ranges by append time, and returns what is left of them.
 * If they can have gaps, it looks ahead, so that the next page is not empty.
 */
export async function readPage(
  topic: string,
  ranges: Range[],
  { newestFirst, gaps = false }: { newestFirst: boolean; gaps?: boolean },
  signal: AbortSignal,
) {
  const readers = ranges
    .filter((range) => countInRange(range) > 0n)
    .map((range) => ({ range: { ...range }, buffer: [] as Message[], span: 0n }));
  if (readers.length > maxMergedPartitions)
    throw new Error(`More than ${maxMergedPartitions} partitions have messages. Select one partition.`);
  let chunk = BigInt(Math.ceil(pageSize / Math.max(1, readers.length)));
  const fill = async (reader: (typeof readers)[number]) => {
    const { range } = reader;
    while (reader.buffer.length === 0 && countInRange(range) > 0n) {
      if (!newestFirst) {
        reader.buffer = await readRange(topic, range, chunk, signal);
        if (reader.buffer.length === 0) range.from = range.to;
        continue;
      }
      range.to = endBeforeGap(range, range.to);
      // Reads only go forward, so the span of offsets before the end adapts to the density of the messages.
      const span = max(reader.span, chunk);
      const from = max(range.from, range.to - span);
      const found = await readRange(topic, { ...range, from }, 4n * chunk, signal);
      if (found.length >= 4n * chunk) {
        reader.span = span / 4n;
        continue;
      }
      reader.buffer = found.reverse();
      if (found.length < chunk) reader.span = 2n * span;
      if (found.length === 0) range.to = from;
    }
  };
  await mapLimited(readers, fill);
  chunk = max(chunk, 10n);

  const messages: Message[] = [];
  const rank = ({ buffer }: (typeof readers)[number]) => buffer[0]!.appendTime.getTime() * (newestFirst ? -1 : 1);
  while (messages.length < pageSize) {
    const [next] = readers.filter(({ buffer }) => buffer.length > 0).sort((a, b) => rank(a) - rank(b));
    if (!next) break;
    const message = next.buffer.shift()!;
    if (newestFirst) next.range.to = message.offset;
    else next.range.from = message.offset + 1n;
    if (messages.push(message) < pageSize || gaps) await fill(next);
  }
  return { messages, rest: readers.map(({ range }) => range).filter((range) => countInRange(range) > 0n) };
}

export async function publishOne(topic: string, message: OutgoingMessage) {
  const producer = await client.producer(topic, { deliveryTimeoutMs: 15_000 });
  return producer.publish(message);
}

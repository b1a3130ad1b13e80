import { Code, TapedeckError, type Message, type OutgoingMessage, type Producer } from "@tapedeck/client";
import type { GetSubscriptionResponse, GetTopicResponse } from "@tapedeck/client/api";
import { sum } from "../format";
import { max, min, publishOne } from "./messages";
import { detailPollMs, usePoll } from "./queries";
import { client, hasCode, nullOn } from "./session";

const attributePrefix = "tapedeck.dead-letter.";

/** The subscription whose cursors record the progress. `tapedeck dlq redrive` uses the same one. */
const progressName = "redrive";

export function letterAttribute(letter: Message, name: string): string {
  return letter.attributes[attributePrefix + name] ?? "";
}

/** Its data is null before the first redrive. */
export function useRedriveProgress(topic: string, intervalMs = detailPollMs) {
  return usePoll(["redrive", topic], intervalMs, (call) =>
    nullOn(Code.NotFound, client.admin.getSubscription({ subscription: `${topic}/${progressName}` }, call)),
  );
}

export function countWaiting(topic: GetTopicResponse, progress: GetSubscriptionResponse | null): bigint {
  return sum(topic.partitions, (p) =>
    max(0n, p.highWatermark - max(p.logStart, progress?.partitions[p.partition]?.cursor ?? 0n)),
  );
}

/** Any publisher can set a letter's attributes, so its origin must be one of the topic's sources. */
function original(letter: Message, sources: string[]): { topic: string; message: OutgoingMessage } {
  const topic = letterAttribute(letter, "topic");
  if (!topic) throw new TapedeckError(Code.InvalidArgument, "not a dead letter");
  if (letterAttribute(letter, "decode-error"))
    throw new TapedeckError(Code.InvalidArgument, "part of a batch that cannot be decoded");
  if (!sources.includes(topic))
    throw new TapedeckError(
      Code.InvalidArgument,
      `${topic} has no subscription that sends dead letters here, or your permissions hide it; ` +
        "choose a topic with tapedeck dlq redrive --to",
    );
  const attributes = Object.fromEntries(
    Object.entries(letter.attributes).filter(([name]) => !name.startsWith(attributePrefix)),
  );
  return { topic, message: { key: letter.key, payload: letter.payload, eventTime: letter.eventTime, attributes } };
}

export async function redriveOne(letter: Message, sources: string[]) {
  const { topic, message } = original(letter, sources);
  return publishOne(topic, message);
}

export interface RedriveReport {
  published: number;
  skipped: number;
  /** The positions and causes of the first skipped messages. */
  examples: string[];
}

/**
 * Republishes the dead letters that exist now. The cursor advances only after a batch is durable, so an
 * interruption repeats at most that batch. The signal stops it between batches.
 */
export async function redriveAll(
  topic: string,
  signal: AbortSignal,
  onProgress: (report: RedriveReport) => void,
): Promise<RedriveReport> {
  const subscription = `${topic}/${progressName}`;
  const { deadLetterSources } = await client.admin.getTopic({ topic });
  await nullOn(Code.AlreadyExists, client.admin.createSubscription({ topic, name: progressName }));
  const report: RedriveReport = { published: 0, skipped: 0, examples: [] };
  const producers = new Map<string, Promise<Producer>>();
  const republish = async (letter: Message) => {
    try {
      const { topic, message } = original(letter, deadLetterSources);
      if (!producers.has(topic)) producers.set(topic, client.producer(topic, { deliveryTimeoutMs: 30_000 }));
      await (await producers.get(topic)!).publish(message);
      report.published++;
    } catch (error) {
      if (hasCode(error, Code.PermissionDenied)) {
        const message = `Cannot republish to ${letterAttribute(letter, "topic")}: ${(error as Error).message}`;
        throw new Error(message, { cause: error });
      }
      if (!hasCode(error, Code.NotFound, Code.InvalidArgument)) throw error;
      if (report.skipped++ < 10)
        report.examples.push(`Partition ${letter.partition}, offset ${letter.offset}: ${(error as Error).message}`);
    }
  };

  let ends: bigint[] | undefined;
  while (!signal.aborted) {
    const { partitions, members } = await client.admin.getSubscription({ subscription });
    if (members.length > 0)
      throw new Error(`Another redrive is consuming ${subscription}. Try again when it has finished.`);
    for (const { error } of partitions) if (error) throw TapedeckError.fromStatus(error);
    ends ??= partitions.map((p) => p.highWatermark);
    const next = partitions
      .map((p) => ({ partition: p.partition, offset: max(p.cursor, p.logStart), end: ends?.[p.partition] ?? 0n }))
      .find(({ offset, end }) => offset < end);
    if (!next) break;
    const { partition, offset, end } = next;
    const { messages, nextOffset } = await client.fetch(topic, {
      partition,
      offset,
      maxMessages: Number(min(500n, end - offset)),
    });
    await Promise.all(messages.map(republish));
    await client.seek(subscription, { offsets: [{ partition, offset: nextOffset }] });
    onProgress({ ...report });
  }
  return report;
}

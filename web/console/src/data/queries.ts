import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { useQuery } from "@tanstack/react-query";
import { Code } from "@tapedeck/client";
import type { ConsumerGroup, GetTopicResponse } from "@tapedeck/client/api";
import { sum } from "../format";
import { mapLimited } from "./concurrency";
import { countMessages } from "./gaps";
import { client, hasCode, queryClient, timeoutMs } from "./session";

/** A time in milliseconds and a value. Null is a gap in the chart. */
export type Sample = [number, number | null];

export const detailPollMs = 2000;
export const listPollMs = 10_000;

/** Polls while the tab is visible. A denial stops the polling, because each one is written to the audit log. */
export function usePoll<T>(
  queryKey: unknown[],
  intervalMs: number,
  load: (call: { signal: AbortSignal }, previous?: T) => Promise<T>,
) {
  const { data, error, refetch, dataUpdatedAt, isStale } = useQuery<T>({
    queryKey,
    queryFn: ({ signal }) => load({ signal }, queryClient.getQueryData<T>(queryKey)),
    refetchInterval: ({ state }) => !hasCode(state.error, Code.PermissionDenied) && intervalMs,
    // Data gets this old without an error while the tab is hidden, or the computer sleeps.
    staleTime: intervalMs + timeoutMs,
    gcTime: timeoutMs, // a page that is opened again must not start with stale data
    refetchOnMount: "always",
    refetchOnWindowFocus: ({ state }) => !hasCode(state.error, Code.PermissionDenied),
    structuralSharing: false,
    meta: { polled: true },
  });
  return { data, error, refetch, dataUpdatedAt, isOverdue: isStale && data !== undefined };
}

/** Reloads the polled data after a change. */
export function refresh(): void {
  void queryClient.refetchQueries({ type: "active", predicate: (query) => query.meta?.polled === true });
}

export function useTopics() {
  return usePoll(["topics"], listPollMs, async (call) => (await client.admin.listTopics({}, call)).topics);
}

export function useTopic(topic: string, intervalMs = detailPollMs) {
  return usePoll(["topic", topic], intervalMs, (call) => client.admin.getTopic({ topic }, call));
}

export function useSubscriptions(topic = "") {
  return usePoll(
    ["subscriptions", topic],
    listPollMs,
    async (call) => (await client.admin.listSubscriptions({ topic }, call)).subscriptions,
  );
}

async function loadGroups(call: { signal: AbortSignal }) {
  const groups: ConsumerGroup[] = [];
  let pageToken = "";
  do {
    const page = await client.groups.listGroups({ pageToken }, call);
    groups.push(...page.groups);
    pageToken = page.nextPageToken;
  } while (pageToken);
  return groups;
}

export function useGroups() {
  return usePoll(["groups"], listPollMs, loadGroups);
}

export function useGroup(group: string) {
  return usePoll(["group", group], detailPollMs, (call) => client.groups.getGroup({ group }, call));
}

export type SubscriptionState = Awaited<ReturnType<typeof client.admin.getSubscription>> & { lagHistory: Sample[] };

/** The broker keeps no history of lag, so this collects the last 15 minutes of polls. */
export function useSubscription(subscription: string, intervalMs = detailPollMs) {
  return usePoll<SubscriptionState>(["subscription", subscription], intervalMs, async (call, previous) => {
    const state = await client.admin.getSubscription({ subscription }, call);
    const now = Date.now();
    const lagHistory =
      previous?.subscriptionId === state.subscriptionId
        ? previous.lagHistory.filter(([time]) => time > now - 15 * 60_000)
        : [];
    if (now - (lagHistory.at(-1)?.[0] ?? now) > 2 * listPollMs) lagHistory.push([now - 1, null]);
    lagHistory.push([now, state.partitions.some(isUnavailable) ? null : Number(state.lag)]);
    return { ...state, lagHistory };
  });
}

/** Distinguishes a partition whose offsets are unknown from one whose delivery is blocked. */
export function isUnavailable({ error, highWatermark }: { error?: unknown; highWatermark: bigint }): boolean {
  return error !== undefined && highWatermark === 0n;
}

/** Messages per second over a period, computed from the offsets at evenly spaced append times. */
export function usePublishRate(topic: GetTopicResponse, periodMs: number) {
  const steps = topic.partitions.length > 200 ? 10 : 30; // each lookup visits every partition
  const stepMs = periodMs / steps;
  const logStart = sum(topic.partitions, (p) => p.logStart);
  const skipped = sum(topic.partitions, (p) => sum(p.gaps, ({ from, to }) => to - from));
  type Rate = { logStart: bigint; skipped: bigint; totals: Map<number, bigint>; samples: Sample[] };
  return usePoll<Rate>(
    ["rate", String(topic.topicId), periodMs],
    Math.min(stepMs, listPollMs),
    async (call, previous) => {
      const now = Date.now();
      // The last interval ends now and is at least half a step long.
      const last = Math.round(now / stepMs) - 1;
      const times = [...Array.from({ length: steps + 1 }, (_, i) => (last - steps + i) * stepMs), now];
      // Offsets at past times change only through retention, and their counts through a new gap.
      const known = previous?.logStart === logStart && previous.skipped === skipped ? previous.totals : undefined;
      const countBefore = (offsets: bigint[]) =>
        sum(topic.partitions, (p) => countMessages(p, 0n, offsets[p.partition] ?? 0n));
      const totals = await mapLimited(
        times,
        async (time) => known?.get(time) ?? countBefore(await client.offsetsAt(topic.name, new Date(time), call)),
      );
      return {
        logStart,
        skipped,
        totals: new Map(times.map((time, i) => [time, totals[i]!])),
        samples: times
          .slice(1)
          .map((time, i) => [time, Math.max(0, Number(totals[i + 1]! - totals[i]!) * 1000) / (time - times[i]!)]),
      };
    },
  );
}

/** Messages per second in the last minute. */
export async function recentRate(topic: string, signal: AbortSignal): Promise<number> {
  const { partitions } = await client.admin.getTopic({ topic, time: timestampFromMs(Date.now() - 60_000) }, { signal });
  if (partitions.some((p) => p.offsetAtTime === undefined)) throw new Error("A partition is unavailable.");
  return Number(sum(partitions, (p) => countMessages(p, p.offsetAtTime!, p.highWatermark))) / 60;
}

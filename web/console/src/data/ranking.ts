import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { useParams } from "../ui/params";
import { mapLimited } from "./concurrency";

/** Loads the value by which an item is sorted. */
export type Measure<T> = (item: T, signal: AbortSignal) => number | Promise<number>;

/**
 * Sorts items by the measure that the URL names, largest first. That takes requests for every item, so the
 * order is computed once and not polled. Items that cannot be measured come first, as they need attention.
 */
export function useRanking<T>(items: T[], id: (item: T) => string, measures: Record<string, Measure<T>>) {
  const [get] = useParams();
  const by = Object.hasOwn(measures, get("sort")) ? get("sort") : "";
  const [loaded, setLoaded] = useState(0);
  const query = useQuery({
    queryKey: ["ranking", by, items.map(id)],
    queryFn: async ({ signal }) => {
      let done = 0;
      const values = await mapLimited(items, async (item) => {
        signal.throwIfAborted();
        const value = await Promise.resolve(measures[by]!(item, signal)).catch(() => Number.MAX_VALUE);
        if (++done % 20 === 1) setLoaded(done);
        return [id(item), value] as const;
      });
      return new Map(values);
    },
    enabled: by !== "",
    staleTime: Infinity,
    gcTime: 0,
  });
  const value = (item: T) => query.data?.get(id(item)) ?? 0;
  return {
    by,
    sorted: query.data ? items.toSorted((a, b) => value(b) - value(a)) : items,
    progress: query.isFetching ? Math.min(loaded, items.length) : undefined,
    sortAgain: () => void query.refetch(),
  };
}

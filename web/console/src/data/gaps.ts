import type { OffsetGap } from "@tapedeck/client/api";

/** Has the offsets that recoveries have skipped in a partition. */
export interface WithGaps {
  gaps: OffsetGap[];
}

/** Counts the offsets [from, to) outside the gaps. */
export function countMessages({ gaps }: WithGaps, from: bigint, to: bigint): bigint {
  const length = (start: bigint, end: bigint) => (end > start ? end - start : 0n);
  return gaps.reduce(
    (left, gap) => left - length(gap.from > from ? gap.from : from, gap.to < to ? gap.to : to),
    length(from, to),
  );
}

export const countRetained = (p: WithGaps & { logStart: bigint; highWatermark: bigint }) =>
  countMessages(p, p.logStart, p.highWatermark);

/** Returns the highest offset that a seek accepts. It exceeds the high watermark if a gap ends the log. */
export const lastPosition = ({ gaps, highWatermark }: WithGaps & { highWatermark: bigint }) =>
  gaps.find(({ from, to }) => from <= highWatermark && highWatermark < to)?.to ?? highWatermark;

/** Moves the end of a range back to the start of a gap that it is in or directly follows. */
export const endBeforeGap = ({ gaps }: WithGaps, end: bigint) =>
  gaps.find(({ from, to }) => from < end && end <= to)?.from ?? end;

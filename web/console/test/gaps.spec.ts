import { create } from "@bufbuild/protobuf";
import { expect, test } from "@playwright/test";
import { PartitionInfoSchema } from "../../client/src/api.js";
import { countMessages, countRetained, endBeforeGap, lastPosition } from "../src/data/gaps.js";

test("counts and positions leave out the gaps of recoveries", () => {
  const gaps = [
    { from: 20n, to: 200n },
    { from: 205n, to: 400n },
  ];
  const p = create(PartitionInfoSchema, { logStart: 1n, highWatermark: 205n, gaps });
  expect(countRetained(p)).toBe(24n);
  expect([countMessages(p, 100n, 300n), countMessages(p, 20n, 200n), countMessages(p, 9n, 3n)]).toEqual([5n, 0n, 0n]);
  expect([lastPosition(p), lastPosition({ ...p, highWatermark: 401n })]).toEqual([400n, 401n]);
  expect([20n, 21n, 200n, 201n].map((end) => endBeforeGap(p, end))).toEqual([20n, 20n, 20n, 201n]);
});

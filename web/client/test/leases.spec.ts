import { create } from "@bufbuild/protobuf";
import { expect, test } from "@playwright/test";
import { range } from "../../testing/cluster.js";
import { AckQueue } from "../src/acks.js";
import { PullResponseSchema } from "../src/api.js";
import { Leases } from "../src/leases.js";

/** Returns the leases of a response with the offsets [from, to) of partition 0. */
function response(generation: bigint, from: number, to: number) {
  const messages = range(to - from).map((i) => ({ offset: BigInt(from + i) }));
  return new Leases().parse(create(PullResponseSchema, { generation, messages }));
}

test("throttled acks do not block those of a newer generation", () => {
  const acks = new AckQueue();
  acks.pending.push(...response(1n, 5, 7), ...response(2n, 0, 1));
  const generations = range(3).map(() => {
    const batch = acks.next();
    acks.settle([], batch);
    return batch[0]!.generation;
  });
  expect(generations).toContain(2n);
});

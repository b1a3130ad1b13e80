import { CleanupPolicy, type GetTopicResponse, type PartitionCompaction } from "@tapedeck/client/api";
import { bytes, duration } from "../format";
import { Card } from "../ui/layout";
import { Notice } from "../ui/status";
import { PagedTable } from "../ui/table";

type Props = { topic: GetTopicResponse };

/** Shorter waits, for the backup or for other partitions, are normal. */
const stalledSeconds = 60n;

export const policies = {
  delete: CleanupPolicy.DELETE,
  compact: CleanupPolicy.COMPACT,
  "compact,delete": CleanupPolicy.COMPACT_DELETE,
} as const;
export type PolicyName = keyof typeof policies;
export const policyNames = Object.keys(policies) as PolicyName[];
export const policyHint = "delete applies the retention; compact keeps each key's latest message";

export const policyName = ({ cleanup }: GetTopicResponse) =>
  policyNames.find((name) => policies[name] === cleanup?.policy) ?? "delete";

export function cleanupFacts(topic: GetTopicResponse): Record<string, string> {
  const { cleanup } = topic;
  if (!cleanup || cleanup.policy === CleanupPolicy.DELETE) return { "Cleanup policy": "delete" };
  return {
    "Cleanup policy": policyName(topic),
    "Tombstone retention": duration(cleanup.tombstoneRetention),
    "Minimum compaction lag": cleanup.minCompactionLag ? duration(cleanup.minCompactionLag) : "None",
    "Maximum compaction lag": cleanup.maxCompactionLag ? duration(cleanup.maxCompactionLag) : "None",
  };
}

function state({ stalledFor, error, percent }: PartitionCompaction): string {
  if (stalledFor) return `No progress for ${duration(stalledFor)}: ${error}`;
  return error || (percent === undefined ? "Idle" : `Running, ${percent}%`);
}

export function CompactionProblem({ topic }: Props) {
  const stalled = topic.partitions.find(
    ({ compaction: c }) => c && (c.stalledFor ? c.stalledFor.seconds >= stalledSeconds : c.error),
  );
  return (
    stalled?.compaction && (
      <Notice tone="warn" title="Compaction problem">
        Partition {stalled.partition}: {state(stalled.compaction)}
      </Notice>
    )
  );
}

export function Compaction({ topic }: Props) {
  const items = topic.partitions.flatMap(({ partition, compaction }) =>
    compaction ? [{ partition, compaction }] : [],
  );
  if (items.length === 0) return null;
  return (
    <Card title="Compaction">
      <PagedTable columns={["Partition", "State", ">Compacted below offset", ">Compacted", ">Backlog"]} items={items}>
        {({ partition, compaction }) => (
          <tr key={partition}>
            <th scope="row">{partition}</th>
            <td className="name">{state(compaction)}</td>
            <td className="number">{compaction.compactedEnd}</td>
            <td className="number">{bytes(compaction.compactedBytes)}</td>
            <td className="number">{bytes(compaction.backlogBytes)}</td>
          </tr>
        )}
      </PagedTable>
    </Card>
  );
}

import { AlarmScope, GroupHealth, GroupKind, type GroupInfo, type NodeInfo } from "@tapedeck/client/api";
import { Link } from "wouter";
import { listPollMs, usePoll } from "../data/queries";
import { client } from "../data/session";
import { bytes, count, none, plural, time } from "../format";
import { Bar, Card, Name, Page, Stats } from "../ui/layout";
import { Badge, Loaded, PageStatus, useStaleSince, type Tone } from "../ui/status";
import { PagedTable } from "../ui/table";
import { AlarmBadge, Alarms } from "./Alarms";
import { Rebalance } from "./Rebalance";

/** Each poll checks every subscription and group. */
const pollMs = 5000;

const healthLabels: Partial<Record<GroupHealth, [Tone, string]>> = {
  [GroupHealth.NO_QUORUM]: ["bad", "No quorum"],
  [GroupHealth.NO_LEADER]: ["bad", "No leader"],
  [GroupHealth.PUBLISHES_FAIL]: ["bad", "Publishes fail"],
  [GroupHealth.UNDER_REPLICATED]: ["warn", "Under-replicated"],
  [GroupHealth.CUT_LINK]: ["warn", "Cut link"],
  [GroupHealth.UNREADABLE_MESSAGES]: ["warn", "Unreadable messages"],
  [GroupHealth.POSSIBLE_DATA_LOSS]: ["warn", "Possible data loss"],
  [GroupHealth.MOVING]: ["info", "Moving"],
  [GroupHealth.HEALTHY]: ["good", "Healthy"],
};
const healthOf = ({ health }: GroupInfo): [Tone, string] => healthLabels[health] ?? ["plain", "Unknown"];

function groupName({ kind, topic, partition, id }: GroupInfo): string {
  return kind === GroupKind.PARTITION
    ? `${topic}/${partition}`
    : kind === GroupKind.META
      ? "Metadata"
      : `Coordinator ${id}`;
}

/** A node that does not know a topic's name reports a placeholder such as "(topic 7)". */
const hasTopicName = ({ topic }: { topic: string }) => /^[^(]/.test(topic);

/** A hidden topic belongs to the topic whose compacted or scheduled messages it holds. */
const visibleTopic = ({ topic }: { topic: string }) => topic.replace(/:(compacted|scheduled)$/, "");

function nodeState(node: NodeInfo): [Tone, string] {
  if (node.diskStalled) return ["bad", "Disk stalled"];
  if (!node.reachable) return ["bad", node.failed ? "Failed" : "Unreachable"];
  if (node.otherDirectory) return ["bad", "Without its data"];
  if (node.diskLow) return ["warn", "Low disk space"];
  if (node.objectStoreUnusable) return ["warn", "Object store fails"];
  if (node.leaving) return ["info", "Leaving"];
  return node.draining ? ["info", "Draining"] : ["good", "Up"];
}

async function loadCluster(call: { signal: AbortSignal }) {
  const cluster = await client.admin.getCluster({ alarmScope: AlarmScope.ALL }, call);
  const groups = cluster.groups.toSorted((a, b) => a.health - b.health);
  return {
    ...cluster,
    groups,
    partitions: groups.filter((group) => group.kind === GroupKind.PARTITION),
    down: new Set(cluster.nodes.filter((node) => !node.reachable || node.diskStalled).map((node) => node.id)),
  };
}
type Summary = Awaited<ReturnType<typeof loadCluster>>;

export function ClusterPage() {
  const query = usePoll(["cluster"], pollMs, loadCluster);
  const status = query.data ? (
    <PageStatus query={query}>{({ alarmReport }) => <AlarmBadge report={alarmReport} />}</PageStatus>
  ) : (
    <Badge tone="plain">Not known yet</Badge>
  );
  return (
    <Page title="Cluster" badge={status}>
      <Loaded query={query}>
        {(cluster) => (
          <>
            <Alarms report={cluster.alarmReport} />
            <Totals {...cluster} />
            <Nodes {...cluster} />
            <Rebalance />
            <Placement {...cluster} />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function DiskUse({ node }: { node: NodeInfo }) {
  const { data, error } = usePoll(["disk", node.id, node.reachable], listPollMs, async (call) =>
    node.reachable ? ((await client.admin.getCluster({ node: node.id }, call)).diskUsage ?? null) : null,
  );
  if (!data || error) return none;
  const { freeBytes, sizeBytes } = data;
  if (sizeBytes < freeBytes) return `${bytes(freeBytes)} free`;
  return (
    <Bar value={sizeBytes - freeBytes} of={sizeBytes}>
      {bytes(freeBytes)} free of {bytes(sizeBytes)}
    </Bar>
  );
}

function Totals({ nodes, down, partitions, self, clusterId, clusterVersion }: Summary) {
  const staleSince = useStaleSince();
  const unknown: [string, string] | undefined = staleSince && ["Unknown", `Since ${time(staleSince)}`];
  const unavailable = partitions.filter((group) => healthOf(group)[0] === "bad");
  const underReplicated = partitions.filter(({ health }) => health === GroupHealth.UNDER_REPLICATED);
  return (
    <Stats
      items={{
        "Nodes up": unknown ?? [`${nodes.length - down.size} of ${nodes.length}`, `As seen from ${self}`],
        Partitions: [count(partitions.length), `In ${plural(new Set(partitions.map(visibleTopic)).size, "topic")}`],
        "Unavailable partitions": unknown ?? [
          count(unavailable.length),
          `${count(underReplicated.length)} under-replicated`,
        ],
        "Cluster version": [clusterVersion || none, `ID ${clusterId || none}`],
      }}
    />
  );
}

/** The release that supports cluster versions up to N is 0.N.0. An unreachable node may come back with another. */
function releaseOf({ reachable, supportedVersion }: NodeInfo): string {
  return reachable && supportedVersion > 0 ? `0.${supportedVersion}.0` : none;
}

function Nodes({ nodes, partitions }: Summary) {
  return (
    <Card title="Nodes">
      <PagedTable
        param="nodes"
        columns={["Node", "Status", "Release", "Rack", "Address", "Disk", "Partition leaders", "Partition replicas"]}
        items={nodes}
      >
        {(node) => {
          const [tone, state] = nodeState(node);
          const leaders = partitions.filter((p) => p.leader === node.id).length;
          const replicas = partitions.filter((p) => p.replicas.some((replica) => replica.node === node.id)).length;
          return (
            <tr key={node.id}>
              <th scope="row">{node.id}</th>
              <td>
                <Badge tone={tone}>{state}</Badge>
              </td>
              <td>{releaseOf(node)}</td>
              <td>{node.rack || none}</td>
              <td>
                <code>{node.address}</code>
              </td>
              <td>
                <DiskUse node={node} />
              </td>
              <td>
                <Bar value={leaders} of={partitions.length}>
                  {count(leaders)}
                </Bar>
              </td>
              <td>
                <Bar value={replicas} of={partitions.length}>
                  {count(replicas)}
                </Bar>
              </td>
            </tr>
          );
        }}
      </PagedTable>
    </Card>
  );
}

function Placement({ groups, down }: Summary) {
  return (
    <Card title="Placement" note="Raft groups, with problems first">
      <PagedTable
        columns={["Group", "Status", "Leader", "Replicas", ">Term"]}
        items={groups}
        search={{
          label: "Filter by topic or node",
          text: (group) => [groupName(group), ...group.replicas.map((replica) => replica.node)].join(" "),
        }}
      >
        {(group) => (
          <tr key={group.id}>
            <th scope="row">
              {hasTopicName(group) ? (
                <Link href={`/topics/${visibleTopic(group)}`}>
                  <Name>{groupName(group)}</Name>
                </Link>
              ) : (
                groupName(group)
              )}
            </th>
            <td>
              <Badge tone={healthOf(group)[0]}>{healthOf(group)[1]}</Badge>
            </td>
            <td>{group.leader || none}</td>
            <td>
              {group.replicas
                .toSorted((a, b) => a.node.localeCompare(b.node))
                .map(({ id, node, learner }) => (
                  <span
                    key={id}
                    className={`chip ${down.has(node) ? "bad" : node === group.leader ? "info" : "plain"}`}
                  >
                    {node}
                    {down.has(node) ? " (down)" : learner && " (learner)"}
                  </span>
                ))}
            </td>
            <td className="number">{group.term || none}</td>
          </tr>
        )}
      </PagedTable>
    </Card>
  );
}

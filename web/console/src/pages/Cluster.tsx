import { GroupKind, type GetClusterResponse, type GroupInfo, type NodeInfo } from "@tapedeck/client/api";
import { Link } from "wouter";
import { mapLimited } from "../data/concurrency";
import { detailPollMs, listPollMs, usePoll } from "../data/queries";
import { client } from "../data/session";
import { bytes, count, none, plural, time } from "../format";
import { Bar, Card, Name, Page, Stats } from "../ui/layout";
import { Badge, Loaded, Notice, type Tone } from "../ui/status";
import { PagedTable } from "../ui/table";
import { AlarmNotices, useAlarms } from "./Alarms";
import { Rebalance } from "./Rebalance";

/** Most serious first. */
const groupStates = {
  "No quorum": "bad",
  "No leader": "bad",
  "Publishes fail": "bad",
  "Under-replicated": "warn",
  "Cut link": "warn",
  "Unreadable messages": "warn",
  "Possible data loss": "warn",
  Moving: "info",
  Healthy: "good",
} as const;
type GroupState = keyof typeof groupStates;

const isUnavailable = ({ state }: { state: GroupState }) => state === "No quorum" || state === "No leader";

function groupState(group: GroupInfo, down: Set<string>, { self, cutLinks }: GetClusterResponse): GroupState {
  const voters = group.replicas.filter((replica) => !replica.learner);
  const reachable = voters.filter((replica) => !down.has(replica.node)).length;
  if (reachable * 2 <= voters.length) return "No quorum";
  // For a group on other nodes, a missing leader may only mean that they did not respond.
  if (!group.leader && voters.some((replica) => replica.node === self)) return "No leader";
  if (group.lacksSpace) return "Publishes fail";
  if (reachable < voters.length || group.lacksReplicas) return "Under-replicated";
  const isVoter = (node: string) => voters.some((replica) => replica.node === node);
  if (cutLinks.some(({ node, otherNode }) => isVoter(node) && isVoter(otherNode))) return "Cut link";
  if (group.unrepaired) return "Unreadable messages";
  if (group.recovered) return "Possible data loss";
  return group.changing ? "Moving" : "Healthy";
}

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

/**
 * Only a node itself knows the state of its disk, its object store and its replicas, and the leaders of the groups
 * that it hosts. So this asks every node that seems to run. `silent` has the reachable ones that did not respond.
 */
async function loadCluster(signal: AbortSignal): Promise<{ cluster: GetClusterResponse; silent: string[] }> {
  const cluster = await client.admin.getCluster({}, { signal });
  const groups = new Map(cluster.groups.map((group) => [group.id, group]));
  const silent: string[] = [];
  await mapLimited(
    cluster.nodes.filter(({ reachable, signOfLife }) => reachable || signOfLife),
    async (node) => {
      const view =
        node.id === cluster.self
          ? cluster
          : await client.admin.getCluster({ node: node.id }, { signal, timeoutMs: 3000 }).catch(() => undefined);
      if (!view) {
        if (node.reachable) silent.push(node.id);
        return;
      }
      node.objectStoreUnusable = view.objectStoreUnusable;
      node.diskStalled = view.nodes.some(({ id, diskStalled }) => id === node.id && diskStalled);
      for (const { id, leader, term, unrepaired } of view.groups) {
        const group = groups.get(id);
        if (!group) continue;
        const isRemote = group.replicas.every((replica) => replica.node !== cluster.self);
        const leads = leader === node.id && node.reachable && term >= group.term;
        if (isRemote && leads) Object.assign(group, { leader, term });
        if (unrepaired) group.unrepaired = true;
      }
    },
  );
  return { cluster, silent: silent.sort() };
}

function summarize({ cluster, silent }: Awaited<ReturnType<typeof loadCluster>>) {
  const down = new Set(cluster.nodes.filter((node) => !node.reachable || node.diskStalled).map((node) => node.id));
  const order = Object.keys(groupStates);
  const groups = cluster.groups
    .map((group) => ({ ...group, state: groupState(group, down, cluster) }))
    .sort((a, b) => order.indexOf(a.state) - order.indexOf(b.state));
  const partitions = groups.filter((group) => group.kind === GroupKind.PARTITION);
  const unavailable = groups.filter(isUnavailable).length;
  const degraded =
    cluster.cutLinks.length > 0 ||
    down.size > 0 ||
    silent.length > 0 ||
    cluster.nodes.some((node) => node.otherDirectory || node.diskLow || node.objectStoreUnusable) ||
    groups.some((group) => group.lacksReplicas || group.unrepaired);
  const health = (): [Tone, string] => {
    if (unavailable) return ["bad", unavailable < groups.length ? "Partly unavailable" : "Unavailable"];
    if (cluster.accessSuspended) return ["bad", "Access suspended"];
    if (groups.some((group) => group.lacksSpace)) return ["bad", "Publishes fail"];
    if (degraded) return ["warn", "Degraded"];
    return cluster.recoveryLosses > 0 ? ["warn", "Possible data loss"] : ["good", "Healthy"];
  };
  return { ...cluster, down, silent, groups, partitions, health: health() };
}
type Summary = ReturnType<typeof summarize>;

export function ClusterPage() {
  const query = usePoll(["cluster"], detailPollMs, async (call) => summarize(await loadCluster(call.signal)));
  const alarms = useAlarms();
  let health = query.error ? undefined : query.data?.health;
  if (health?.[0] === "good" && alarms?.found.length) health = ["bad", "Consumer alarms"];
  return (
    <Page title="Cluster" badge={health && <Badge tone={health[0]}>{health[1]}</Badge>}>
      <Loaded query={query}>
        {(cluster) => (
          <>
            <Outage {...cluster} />
            <NodeFaults {...cluster} />
            <Losses {...cluster} />
            {alarms && <AlarmNotices {...alarms} />}
            <Totals {...cluster} />
            <Nodes {...cluster} />
            {cluster.health[0] !== "good" && <Placement {...cluster} />}
            <Rebalance />
            {cluster.health[0] === "good" && <Placement {...cluster} />}
          </>
        )}
      </Loaded>
    </Page>
  );
}

const maxNamed = 10;

function nameGroups(groups: GroupInfo[]): string {
  const names = groups.slice(0, maxNamed).map(groupName).join(", ");
  return groups.length > maxNamed ? `${names} and ${count(groups.length - maxNamed)} more` : names;
}

/** Says what the conditions of the nodes mean for clients, and what to do. */
function NodeFaults({ nodes, groups, silent }: Summary) {
  const nodesWith = (condition: "diskLow" | "diskStalled" | "objectStoreUnusable") =>
    nodes
      .filter((node) => node[condition])
      .map((node) => node.id)
      .join(", ");
  const refusing = groups.filter((group) => group.lacksSpace);
  const stalled = nodesWith("diskStalled");
  const withoutStore = nodesWith("objectStoreUnusable");
  return (
    <>
      {refusing.length > 0 && (
        <Notice tone="bad" title={`Publishes to ${plural(refusing.length, "partition")} fail`}>
          {nameGroups(refusing)}: too few replicas are up and have disk space. On {nodesWith("diskLow")}, enlarge the
          disk or shorten a topic's retention. Start any node that is down.
        </Notice>
      )}
      {stalled && (
        <Notice tone="bad" title={`The disk of ${stalled} has stalled`}>
          No write completes there. Check the kernel log and the volume, and stop no other node.
        </Notice>
      )}
      {withoutStore && (
        <Notice tone="warn" title={`${withoutStore} cannot use the object store`}>
          Uploads and backups wait, and reads of evicted messages can fail. The log there has the error.
        </Notice>
      )}
      {silent.length > 0 && (
        <Notice tone="warn" title={`${silent.join(", ")} did not report`}>
          The state of the disk and the object store there is unknown.
        </Notice>
      )}
    </>
  );
}

/** Says where data is or may be lost. */
function Losses({ groups, accessSuspended, accessCurrentTime }: Summary) {
  const recovered = groups.filter((group) => group.recovered);
  const unrepaired = groups.filter((group) => group.unrepaired);
  return (
    <>
      {recovered.length > 0 && (
        <Notice tone="warn" title="A recovery may have lost data">
          {nameGroups(recovered)} continued from one replica. Review the losses with{" "}
          <code>tapedeck cluster recover</code>, and then clear them.
        </Notice>
      )}
      {accessSuspended && (
        <Notice tone="bad" title="Tokens and rules are suspended">
          A recovery has lost changes to them. Review them with the admin token file, and then run{" "}
          <code>tapedeck cluster recover --confirm-access</code>.
        </Notice>
      )}
      {accessCurrentTime && !accessSuspended && (
        <Notice tone="warn" title="A recovery may have undone revocations">
          Any change of tokens, rules and push settings between {time(accessCurrentTime)} and the recovery is lost.
          Revoke again what was revoked in that time.
        </Notice>
      )}
      {unrepaired.length > 0 && (
        <Notice tone="warn" title="Corrupt messages could not be repaired">
          {nameGroups(unrepaired)}. The page of each topic names the offsets that are lost.
        </Notice>
      )}
    </>
  );
}

/** Says what clients cannot use. */
function Outage({ groups }: Summary) {
  const lost = groups.filter(isUnavailable);
  if (lost.length === 0) return null;
  const of = (kind: GroupKind) => lost.filter((group) => group.kind === kind);
  const topics = new Map<string, number>();
  for (const { topic } of of(GroupKind.PARTITION)) topics.set(topic, (topics.get(topic) ?? 0) + 1);
  const coordinators = of(GroupKind.COORDINATOR).length;
  return (
    <Notice tone="bad" title="Unavailable now">
      <ul>
        {of(GroupKind.META).length > 0 && <li>Metadata: topics, subscriptions and nodes cannot be changed</li>}
        {coordinators > 0 && <li>{plural(coordinators, "coordinator")}: their subscriptions deliver nothing</li>}
        {[...topics].slice(0, maxNamed).map(([topic, partitions]) => (
          <li key={topic}>
            {hasTopicName({ topic }) ? (
              <Link href={`/topics/${visibleTopic({ topic })}`}>
                <Name>{topic}</Name>
              </Link>
            ) : (
              topic
            )}
            : {plural(partitions, "partition")}
          </li>
        ))}
        {topics.size > maxNamed && <li>{plural(topics.size - maxNamed, "more topic")}, listed under Placement</li>}
      </ul>
    </Notice>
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

function Totals({ nodes, down, cutLinks, partitions, self, clusterId, clusterVersion }: Summary) {
  const unavailable = partitions.filter(({ state }) => groupStates[state] === "bad");
  const unreachable = nodes.filter((node) => !node.reachable && !node.diskStalled);
  const underReplicated = partitions.filter(({ state }) => state === "Under-replicated");
  return (
    <>
      {cutLinks.map(({ node, otherNode }) => (
        <Notice key={`${node} ${otherNode}`} tone="warn" title={`The link between ${node} and ${otherNode} is cut`}>
          Both nodes run, but cannot reach each other. Repair the network, and stop no node until then.
        </Notice>
      ))}
      {unreachable.length > 0 && (
        <Notice tone="warn" title={`${plural(unreachable.length, "node")} unreachable`}>
          {self} cannot reach {unreachable.map((node) => node.id).join(", ")}. A partition stays available while most of
          its replicas are up.
          {unreachable
            .filter((node) => node.signOfLife)
            .map((node) => (
              <p key={node.id}>
                {node.id} may be running: {node.signOfLife}
              </p>
            ))}
        </Notice>
      )}
      <Stats
        items={{
          "Nodes up": [`${nodes.length - down.size} of ${nodes.length}`, `As seen from ${self}`],
          Partitions: [count(partitions.length), `In ${plural(new Set(partitions.map(visibleTopic)).size, "topic")}`],
          "Unavailable partitions": [count(unavailable.length), `${count(underReplicated.length)} under-replicated`],
          "Cluster version": [clusterVersion || none, `ID ${clusterId || none}`],
        }}
      />
    </>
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
              <Badge tone={groupStates[group.state]}>{group.state}</Badge>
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

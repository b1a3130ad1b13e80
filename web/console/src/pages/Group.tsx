import type { GetGroupResponse, GroupPartition } from "@tapedeck/client/api";
import { UserRound } from "lucide-react";
import { Link } from "wouter";
import { max } from "../data/messages";
import { useGroup } from "../data/queries";
import { client } from "../data/session";
import { count, escapeControls, none, plural, sum } from "../format";
import { DiagnosisBadge, DiagnosisNotice } from "../ui/Diagnosis";
import { DeleteAction } from "../ui/dialog";
import { Bar, Card, Name, Page, Stats } from "../ui/layout";
import { Badge, current, Empty, Loaded, Notice, PageStatus } from "../ui/status";
import { PagedTable } from "../ui/table";
import { lossStat } from "./Counts";
import { GroupState } from "./Groups";
import { ResetOffsetsAction } from "./ResetOffsets";

type Props = { state: GetGroupResponse };

const partitionName = ({ topic, partition }: GroupPartition) => `${topic}/${partition}`;

/** The sum is a lower bound if the lag of some partitions is unknown. */
function totalLag(partitions: GroupPartition[]): string {
  const known = partitions.filter(({ lag }) => lag !== undefined);
  if (known.length === 0) return partitions.length > 0 ? "Unknown" : none;
  return (known.length < partitions.length ? "≥ " : "") + count(sum(known, ({ lag }) => lag!));
}

export function GroupPage({ name }: { name: string }) {
  const query = useGroup(name);
  const group = current(query)?.group;
  const isShareGroup = group?.protocolType === "share";
  return (
    <Page
      title={name}
      parent={["Groups", "/groups"]}
      badge={<PageStatus query={query}>{({ group }) => group && <GroupState group={group} />}</PageStatus>}
      actions={
        group && (
          <>
            {!isShareGroup && <ResetOffsetsAction state={current(query)!} />}
            <DeleteAction kind="group" name={name} onDelete={() => client.groups.deleteGroup({ group: name })}>
              <p>
                This deletes the group with{" "}
                {isShareGroup ? "the subscriptions that it created" : "its committed offsets"}. Stop its consumers
                first. The topics keep their messages.
              </p>
            </DeleteAction>
          </>
        )
      }
    >
      <Loaded query={query}>
        {(state) => (
          <>
            {state.group?.diagnosis && <DiagnosisNotice diagnosis={state.group.diagnosis} />}
            <Summary state={state} />
            <Members state={state} />
            {!isShareGroup && <Partitions state={state} />}
          </>
        )}
      </Loaded>
    </Page>
  );
}

function ShareSummary({ refs }: { refs: string[] }) {
  return (
    <Notice tone="info" title="Share group">
      Its lag and diagnosis are those of its subscriptions:{" "}
      {refs.map((ref) => (
        <Link key={ref} href={`/subscriptions/${ref}`}>
          <Name>{ref}</Name>{" "}
        </Link>
      ))}
    </Notice>
  );
}

function Summary({ state: { group, members, partitions } }: Props) {
  const unavailable = partitions.filter(({ error }) => error);
  if (group?.subscriptions.length) return <ShareSummary refs={group.subscriptions} />;
  const topics = new Set(partitions.map(({ topic }) => topic));
  return (
    <>
      {unavailable[0] && (
        <Notice tone="bad" title={`${plural(unavailable.length, "partition")} unavailable`}>
          {unavailable[0].error}
        </Notice>
      )}
      <Stats
        items={{
          Lag: [totalLag(partitions), "Messages not yet committed"],
          Members: [
            count(members.length),
            group?.protocol ? <Name>{`Assignor: ${group.protocol}`}</Name> : "No assignor",
          ],
          Partitions: [count(partitions.length), `In ${plural(topics.size, "topic")}`],
          Generation: [count(group?.generation ?? 0), "Rises with each rebalance"],
          ...(group?.losses && { "Lost to retention in committed partitions": lossStat(group.losses) }),
        }}
      />
    </>
  );
}

function Members({ state }: Props) {
  return (
    <Card title="Members">
      <PagedTable
        param="members"
        columns={["Member", "Client", "Host", ">Partitions", ">Lag"]}
        items={state.members}
        empty={<Empty title="No consumer is in the group" Icon={UserRound} />}
      >
        {(member) => {
          const assigned = state.partitions.filter((p) => p.member === member.id);
          return (
            <tr key={member.id}>
              <th scope="row" className="name">
                <Name>{member.id}</Name>{" "}
                {member.instanceId && (
                  <span className="chip plain" title={member.instanceId}>
                    static
                  </span>
                )}
                {member.diagnosis && <DiagnosisBadge diagnosis={member.diagnosis} />}
                {member.spare && (
                  <span className="chip plain" title="Its topics have fewer partitions than the group has members">
                    spare
                  </span>
                )}
              </th>
              <td className="key" title={member.clientId}>
                {escapeControls(member.clientId) || none}
              </td>
              <td>{member.host || none}</td>
              <td className="number">{count(assigned.length)}</td>
              <td className="number">{totalLag(assigned)}</td>
            </tr>
          );
        }}
      </PagedTable>
    </Card>
  );
}

function Partitions({ state }: Props) {
  const largest = state.partitions.reduce((most, p) => max(most, p.lag ?? 0n), 0n);
  return (
    <Card title="Partitions">
      <PagedTable
        columns={["Partition", "Lag", ">Committed offset", ">End offset", "Member"]}
        items={state.partitions.toSorted((a, b) => Number(!a.error) - Number(!b.error))}
        search={{ label: "Filter by topic or member", text: (p) => `${partitionName(p)} ${p.member}` }}
        sort={{ Lag: (p) => (p.error ? Number.MAX_VALUE : Number(p.lag ?? 0)) }}
        empty={<Empty title="No partition is assigned or has a committed offset" />}
      >
        {(p) => (
          <tr key={partitionName(p)}>
            <th scope="row" className="name">
              <Link href={`/topics/${p.topic}`}>
                <Name>{partitionName(p)}</Name>
              </Link>
            </th>
            <td>
              {p.error ? (
                <Badge tone="bad" title={p.error}>
                  Unavailable
                </Badge>
              ) : p.lag === undefined ? (
                "Unknown"
              ) : (
                <Bar value={p.lag} of={largest}>
                  {count(p.lag)}
                </Bar>
              )}
            </td>
            <td className="number">
              {p.committedOffset === undefined ? (
                "None"
              ) : (
                <Link
                  title="Browse messages from this offset"
                  href={`/topics/${p.topic}/messages?partition=${p.partition}&from=offset&at=${p.committedOffset}`}
                >
                  {p.committedOffset}
                </Link>
              )}
            </td>
            <td className="number">{p.highWatermark ?? none}</td>
            <td className="name">
              <Name>{p.member || none}</Name>
            </td>
          </tr>
        )}
      </PagedTable>
    </Card>
  );
}

import type { ConsumerGroup } from "@tapedeck/client/api";
import { UsersRound } from "lucide-react";
import { Link } from "wouter";
import { useGroups } from "../data/queries";
import { count, escapeControls, none } from "../format";
import { DiagnosisCell, isOk } from "../ui/Diagnosis";
import { Card, Name, Page } from "../ui/layout";
import { Badge, EmptyList, Loaded } from "../ui/status";
import { PagedTable } from "../ui/table";

/** A name can be any text, such as "..", so it cannot be part of the path. */
export const groupPath = (name: string) => `/groups?name=${encodeURIComponent(name)}`;

const isRebalancing = ({ state }: ConsumerGroup) => state !== "Stable" && state !== "Empty";

/** Lag is unknown if a partition is unavailable, so it sorts first. */
const lagOrder = ({ lag }: { lag?: bigint }) => (lag === undefined ? Number.MAX_VALUE : Number(lag));

export function GroupState({ group }: { group: ConsumerGroup }) {
  if (isRebalancing(group))
    return (
      <Badge tone="info" title={group.state}>
        Rebalancing
      </Badge>
    );
  if (group.diagnosis?.alarm) return <Badge tone="bad">{group.state}</Badge>;
  return <Badge tone={group.state === "Stable" && isOk(group.diagnosis) ? "good" : "plain"}>{group.state}</Badge>;
}

export function GroupsPage() {
  return (
    <Page title="Consumer groups">
      <GroupList />
    </Page>
  );
}

/** Lists all groups, or those that read a topic. */
export function GroupList({ topic }: { topic?: string }) {
  const query = useGroups();
  return (
    <Loaded query={query}>
      {(groups) => (
        <Card note={topic && "The lag includes a group's other topics"} title={topic && "Consumer groups"}>
          <PagedTable
            columns={["Name", "State", "Diagnosis", "Assignor", ">Members", ">Lag"]}
            items={groups.filter(({ topics }) => topic === undefined || topics.includes(topic))}
            search={{ label: "Filter groups", text: (group) => group.name }}
            sort={{
              State: (group) => (isRebalancing(group) ? 2 : Number(group.state === "Empty")),
              Members: (group) => group.memberCount,
              Lag: lagOrder,
            }}
            empty={
              <EmptyList items="consumer groups" title="No consumer groups yet" Icon={UsersRound}>
                <p>A group appears when a Kafka consumer joins it or commits an offset.</p>
              </EmptyList>
            }
          >
            {(group) => (
              <tr key={group.name}>
                <th scope="row" className="name">
                  <Link href={groupPath(group.name)}>
                    <Name>{group.name}</Name>
                  </Link>
                </th>
                <td>
                  <GroupState group={group} />
                </td>
                <DiagnosisCell diagnosis={group.diagnosis} />
                <td className="key">{escapeControls(group.protocol) || none}</td>
                <td className="number">{count(group.memberCount)}</td>
                <td className="number">{group.lag === undefined ? "Unknown" : count(group.lag)}</td>
              </tr>
            )}
          </PagedTable>
        </Card>
      )}
    </Loaded>
  );
}

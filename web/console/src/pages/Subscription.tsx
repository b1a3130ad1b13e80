import { Mode, Permission, type SubscriptionPartition } from "@tapedeck/client/api";
import { Rewind, UserRound } from "lucide-react";
import { Link } from "wouter";
import { diagnose } from "../data/diagnosis";
import { max } from "../data/messages";
import { isUnavailable, useSubscription, type SubscriptionState } from "../data/queries";
import { client } from "../data/session";
import { count, duration, labels, none, plural, sum, time } from "../format";
import { Chart } from "../ui/Chart";
import { Action, DeleteAction } from "../ui/dialog";
import { Bar, Card, Facts, Name, Page, Stats } from "../ui/layout";
import { Badge, current, Empty, Loaded, Notice } from "../ui/status";
import { PagedTable } from "../ui/table";
import { EditSubscription } from "./EditSettings";
import { PushCard } from "./Push";
import { Replay } from "./Replay";
import { fullName, hasFilter, modeName, SubscriptionStatus, topicOf, totalLag } from "./Subscriptions";

type Props = { state: SubscriptionState };

export function SubscriptionPage({ name }: { name: string }) {
  const query = useSubscription(name);
  const loaded = current(query);
  const actions = loaded && (
    <>
      <DeleteAction
        kind="subscription"
        name={name}
        onDelete={() => client.admin.deleteSubscription({ subscription: name })}
      >
        <p>
          This deletes{" "}
          <strong>
            <Name>{name}</Name>
          </strong>{" "}
          with its cursors and snapshots, and stops its consumers. The topic keeps its messages.
        </p>
      </DeleteAction>
      <Action label="Replay" Icon={Rewind} primary needs={[Permission.MANAGE, name]}>
        <Replay state={loaded} />
      </Action>
    </>
  );
  return (
    <Page
      title={name}
      parent={["Subscriptions", "/subscriptions"]}
      badge={loaded && !query.error && <SubscriptionStatus state={loaded} />}
      actions={actions}
    >
      <Loaded query={query}>
        {(state) => (
          <>
            {diagnose(state).map(({ tone, label, text }) => (
              <Notice key={label} tone={tone} title={label}>
                {text}
              </Notice>
            ))}
            <Stats
              items={{
                Lag: [totalLag(state), "Messages after the cursors"],
                "Oldest unacked": [duration(state.oldestUnackedAge), "Time since it was published"],
                "In flight": [
                  count(sum(state.partitions, (p) => p.leased)),
                  `With ${plural(state.members.length, "member")}`,
                ],
                Redeliveries: [count(sum(state.partitions, (p) => p.redeliveries)), "Nacks and expired leases"],
              }}
            />
            <Card title="Lag" note="Recorded while this page is open">
              <Chart samples={state.lagHistory} unit="messages" />
            </Card>
            {state.push && <PushCard push={state.push} status={state.pushStatus} />}
            <Members state={state} />
            <Partitions state={state} />
            <Settings state={state} />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Members({ state }: Props) {
  return (
    <Card title="Members">
      <PagedTable
        param="members"
        columns={["Member", "Status", "Partitions", ">In flight", ">Last seen"]}
        items={state.members}
        empty={
          <Empty title="No consumer is connected" Icon={UserRound}>
            <pre>
              tapedeck sub <Name>{fullName(state)}</Name>
            </pre>
          </Empty>
        }
      >
        {(member) => (
          <tr key={member.id}>
            <th scope="row">
              {member.id} {member.static && <span className="chip plain">static</span>}
            </th>
            <td>
              {member.stalledFor ? (
                <Badge tone="bad">Stalled for {duration(member.stalledFor)}</Badge>
              ) : (
                <Badge tone="good">Active</Badge>
              )}
            </td>
            <td className="key" title={member.partitions.join(", ")}>
              {state.mode === Mode.SHARED ? "All" : member.partitions.join(", ") || none}
            </td>
            <td className="number">{count(member.leased)}</td>
            <td className="number">{time(member.lastSeen)}</td>
          </tr>
        )}
      </PagedTable>
    </Card>
  );
}

/** Narrows a subscription to one partition. The partition's own problem takes precedence over its members'. */
function onlyPartition(state: SubscriptionState, p: SubscriptionPartition): SubscriptionState {
  const members =
    p.error || p.redeliveryIn || p.lag === 0n ? [] : state.members.filter(({ id }) => !p.owner || id === p.owner);
  const pushStatus = p.error || p.lag === 0n ? undefined : state.pushStatus;
  return { ...state, partitions: [p], lag: p.lag, members, pushStatus };
}

function Partitions({ state }: Props) {
  const largest = state.partitions.reduce((most, p) => max(most, p.lag), 0n);
  return (
    <Card title="Partitions">
      <PagedTable
        columns={["Partition", "Status", "Owner", "Lag", ">Cursor", ">In flight", ">Oldest unacked", ">Retained for"]}
        items={state.partitions}
      >
        {(p) => (
          <tr key={p.partition}>
            <th scope="row">{p.partition}</th>
            <td>
              <SubscriptionStatus state={onlyPartition(state, p)} />
            </td>
            <td>{p.owner || none}</td>
            <td>
              {isUnavailable(p) ? (
                none
              ) : (
                <Bar value={p.lag} of={largest}>
                  {count(p.lag)}
                </Bar>
              )}
            </td>
            <td className="number">
              {isUnavailable(p) ? (
                none
              ) : (
                <Link
                  title="Browse messages from the cursor"
                  href={`/topics/${topicOf(state)}/messages?partition=${p.partition}&from=offset&at=${p.cursor}`}
                >
                  {p.cursor}
                </Link>
              )}
            </td>
            <td className="number">{isUnavailable(p) ? none : count(p.leased)}</td>
            <td className="number">{duration(p.oldestUnackedAge)}</td>
            <td className="number">{duration(p.retentionLeft)}</td>
          </tr>
        )}
      </PagedTable>
    </Card>
  );
}

function Settings({ state }: Props) {
  return (
    <Card title="Settings" actions={<EditSubscription state={state} />}>
      <Facts
        items={{
          Topic: (
            <Link href={`/topics/${topicOf(state)}`}>
              <Name>{topicOf(state)}</Name>
            </Link>
          ),
          ...(state.alias && { Alias: state.alias }),
          Mode: modeName(state),
          Filter: hasFilter(state) ? <code>{state.filter}</code> : "None",
          "Ack deadline": duration(state.ackDeadline),
          "Session timeout": duration(state.sessionTimeout),
          "Maximum attempts": state.maxDeliveryAttempts || "Unlimited",
          "Dead-letter topic": state.deadLetterTopic ? (
            <Link href={`/dead-letters/${state.deadLetterTopic}`}>
              <Name>{state.deadLetterTopic}</Name>
            </Link>
          ) : (
            "None"
          ),
          "In-flight limit": state.maxInFlight ? count(state.maxInFlight) : "Unlimited",
          Expires: state.expireWhenUnusedIn ? `When unused for ${duration(state.expireWhenUnusedIn)}` : "Never",
          Labels: labels(state.labels),
          Created: time(state.createTime),
        }}
      />
    </Card>
  );
}

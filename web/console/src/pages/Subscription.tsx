import { Mode, Permission, type MemberInfo, type SubscriptionPartition } from "@tapedeck/client/api";
import { Lock, Rewind, UserRound } from "lucide-react";
import { Link } from "wouter";
import { max } from "../data/messages";
import { isUnavailable, useSubscription, type SubscriptionState } from "../data/queries";
import { client, usePermission } from "../data/session";
import { setWarnings, useWarnings } from "../data/warnings";
import { count, duration, escapeControls, labels, none, plural, sum, time } from "../format";
import { Chart } from "../ui/Chart";
import { DiagnosisBadge, DiagnosisNotice, isOk } from "../ui/Diagnosis";
import { Action, DeleteAction } from "../ui/dialog";
import { Bar, Card, Facts, Name, Page, Stats } from "../ui/layout";
import { Badge, current, Empty, Loaded, Notice, PageStatus } from "../ui/status";
import { PagedTable } from "../ui/table";
import { Counts } from "./Counts";
import { BacklogBadges, WaitingLetters } from "./DeadLetterBacklog";
import { BreakerCard, DeliveryActions } from "./Delivery";
import { EditSubscription } from "./EditSettings";
import { MessageView } from "./Messages";
import { PushCard } from "./Push";
import { Replay } from "./Replay";
import {
  defaultStuckAfter,
  fullName,
  hasFilter,
  modeName,
  SubscriptionStatus,
  topicOf,
  totalLag,
} from "./Subscriptions";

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
      <DeliveryActions state={loaded} />
      <Action label="Replay" Icon={Rewind} primary needs={[Permission.MANAGE, name]}>
        <Replay state={loaded} />
      </Action>
    </>
  );
  return (
    <Page
      title={name}
      parent={["Subscriptions", "/subscriptions"]}
      badge={<PageStatus query={query}>{(state) => <SubscriptionStatus state={state} />}</PageStatus>}
      actions={actions}
    >
      <Loaded query={query}>
        {(state) => (
          <>
            <Status state={state} />
            <Warnings name={name} />
            <DiagnosedMessage state={state} />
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
            <Counts state={state} />
            {state.breaker && <BreakerCard state={state} breaker={state.breaker} />}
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

function Status({ state: { diagnosis, deadLetterTopic, deadLetterBacklog } }: Props) {
  const hasLetters = !!deadLetterBacklog?.waiting;
  // The consumers also keep up if they dead-letter everything.
  const showsDiagnosis = diagnosis && !(isOk(diagnosis) && hasLetters);
  return (
    <>
      {showsDiagnosis && <DiagnosisNotice diagnosis={diagnosis} />}
      {hasLetters && <WaitingLetters topic={deadLetterTopic} backlog={deadLetterBacklog} />}
      {deadLetterTopic && !deadLetterBacklog && (
        <div className="partial">
          <Notice tone="info" title="Waiting dead letters are unknown">
            <Name>{deadLetterTopic}</Name> does not exist or did not respond, or you may not see it.
          </Notice>
        </div>
      )}
    </>
  );
}

function Warnings({ name }: { name: string }) {
  const warnings = useWarnings(name);
  if (warnings.length === 0) return null;
  return (
    <Notice tone="warn" title="Check the new settings">
      <button className="link" onClick={() => setWarnings(name, [])}>
        Dismiss
      </button>
      <ul>
        {warnings.map((warning) => (
          <li key={warning}>{escapeControls(warning)}</li>
        ))}
      </ul>
    </Notice>
  );
}

/** Shows the message that the diagnosis is about. */
function DiagnosedMessage({ state }: Props) {
  const topic = topicOf(state);
  const mayRead = usePermission(Permission.CONSUME, topic);
  const { partition, offset, messageIsCause } = state.diagnosis ?? {};
  if (partition === undefined || offset === undefined) return null;
  const position = `${partition}-${offset}`;
  return (
    <Card title={messageIsCause ? "Blocking message" : "Affected message"}>
      {mayRead ? (
        <MessageView key={position} topic={topic} position={position} />
      ) : (
        <Empty title={`Offset ${offset} of partition ${partition} is hidden`} Icon={Lock}>
          <p>
            Reading it requires the consume permission on <Name>{topic}</Name>.
          </p>
        </Empty>
      )}
    </Card>
  );
}

function MemberStatus({ state, member }: Props & { member: MemberInfo }) {
  if (member.stalledFor) return <Badge tone="bad">Stalled for {duration(member.stalledFor)}</Badge>;
  if (member.diagnosis) return <DiagnosisBadge diagnosis={member.diagnosis} />;
  if (member.spare)
    return (
      <Badge tone="plain" title="The topic has fewer partitions than the subscription has members">
        Spare
      </Badge>
    );
  return <Badge tone={state.diagnosis?.alarm ? "plain" : "good"}>Active</Badge>;
}

function Members({ state }: Props) {
  return (
    <Card title="Members">
      <PagedTable
        param="members"
        columns={["Member", "Status", "Address", "Principal", "Client", "Partitions", ">In flight", ">Last seen"]}
        items={state.members}
        empty={
          <Empty title="No consumer is connected" Icon={UserRound}>
            {!state.push && (
              <>
                <p>This command prints the messages and acknowledges them, so no other consumer gets them:</p>
                <pre>
                  tapedeck sub <Name>{fullName(state)}</Name>
                </pre>
              </>
            )}
          </Empty>
        }
      >
        {(member) => (
          <tr key={member.id}>
            <th scope="row">
              <Name>{member.id}</Name> {member.static && <span className="chip plain">static</span>}
            </th>
            <td>
              <MemberStatus state={state} member={member} />
            </td>
            {[member.address, member.principal, member.clientVersion].map(escapeControls).map((text, i) => (
              <td key={i} className="key" title={text}>
                {text || none}
              </td>
            ))}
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

function PartitionStatus({ state, partition: p }: Props & { partition: SubscriptionPartition }) {
  const diagnosis = state.diagnosis?.partition === p.partition ? state.diagnosis : p.diagnosis;
  if (diagnosis && !isUnavailable(p)) return <DiagnosisBadge diagnosis={diagnosis} />;
  if (p.error)
    return (
      <Badge tone={isUnavailable(p) ? "bad" : "warn"} title={p.error.message}>
        {isUnavailable(p) ? "Unavailable" : "Blocked"}
      </Badge>
    );
  return <Badge tone={isOk(state.diagnosis) ? "good" : "plain"}>{p.lag > 0n ? "Has a backlog" : "Up to date"}</Badge>;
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
              <PartitionStatus state={state} partition={p} />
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
            <td className="number">
              {p.sizeRetentionLeft ? `About ${duration(p.sizeRetentionLeft)} (size limit)` : duration(p.retentionLeft)}
            </td>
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
          ...(state.alias && { [state.pubsubName ? "Pub/Sub subscription" : "Alias"]: state.alias }),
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
          ...(state.deadLetterBacklog && { "Dead letters": <BacklogBadges backlog={state.deadLetterBacklog} /> }),
          ...(state.shareGroup && { "Share group": <Name>{state.shareGroup}</Name> }),
          ...(state.createdByShareGroup && {
            "Discards messages": state.discardsMessages ? "After the last attempt or a reject" : "No",
          }),
          "Circuit breaker": state.circuitBreaker ? "On" : "Off",
          "Stuck after": duration(state.stuckAfter ?? defaultStuckAfter),
          "Maximum backlog wait": duration(state.maxBacklogWait),
          "In-flight limit": state.maxInFlight ? count(state.maxInFlight) : "Unlimited",
          Expires: state.expireWhenUnusedIn ? `When unused for ${duration(state.expireWhenUnusedIn)}` : "Never",
          Labels: labels(state.labels),
          Created: time(state.createTime),
        }}
      />
    </Card>
  );
}

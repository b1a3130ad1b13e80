import {
  CleanupPolicy,
  Permission,
  type Durability,
  type GetTopicResponse,
  type PartitionInfo,
} from "@tapedeck/client/api";
import { Send } from "lucide-react";
import { Link, Redirect } from "wouter";
import { countRetained } from "../data/gaps";
import { hasGaps, max } from "../data/messages";
import { usePublishRate, useTopic } from "../data/queries";
import { client } from "../data/session";
import { bytes, count, duration, labels, none, plural, sum, time } from "../format";
import { Chart } from "../ui/Chart";
import { Action, DeleteAction } from "../ui/dialog";
import { Bar, Card, Facts, Name, Page, Segmented, Stats } from "../ui/layout";
import { useParams } from "../ui/params";
import { Badge, current, Loaded, Notice, PageStatus } from "../ui/status";
import { PagedTable } from "../ui/table";
import { Compaction, cleanupFacts, CompactionProblem } from "./Compaction";
import { EditTopic } from "./EditSettings";
import { GroupList } from "./Groups";
import { MessageBrowser } from "./Messages";
import { Publish } from "./Publish";
import { Scheduled } from "./Scheduled";
import { Search } from "./Search";
import { CreateSubscriptionAction, SubscriptionList } from "./Subscriptions";
import { allParts, Health, messageCount, retainedMessages } from "./Topics";

type Props = { topic: GetTopicResponse };

const tabs = [
  { path: "", label: "Overview", View: Overview },
  { path: "messages", label: "Messages", View: MessageBrowser },
  { path: "search", label: "Search", View: Search },
  { path: "scheduled", label: "Scheduled", View: Scheduled },
  {
    path: "subscriptions",
    label: "Subscriptions",
    View: ({ topic }: Props) => <SubscriptionList topic={topic.name} />,
  },
  { path: "groups", label: "Groups", View: ({ topic }: Props) => <GroupList topic={topic.name} /> },
  { path: "settings", label: "Settings", View: Settings },
];

export function TopicPage({ name, tab = "" }: { name: string; tab?: string }) {
  const query = useTopic(name);
  const loaded = current(query);
  const View = tabs.find(({ path }) => path === tab)?.View;
  if (!View) return <Redirect to={`/topics/${name}`} replace />;
  return (
    <Page
      title={name}
      parent={["Topics", "/topics"]}
      badge={<PageStatus query={query}>{(topic) => <Health partitions={allParts(topic)} />}</PageStatus>}
      actions={loaded && <Actions topic={loaded} />}
    >
      <Loaded query={query}>
        {(topic) => (
          <>
            <nav className="tabs" aria-label="Topic">
              {tabs.map(({ path, label }) => (
                <Link key={path} href={`/topics/${name}/${path}`} aria-current={path === tab ? "page" : undefined}>
                  {label}
                </Link>
              ))}
            </nav>
            <Problems topic={topic} />
            <View topic={topic} />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Actions({ topic }: Props) {
  return (
    <>
      <DeleteAction
        kind="topic"
        name={topic.name}
        onDelete={(field) => client.admin.deleteTopic({ topic: topic.name, force: field("force") !== "" })}
      >
        <p>
          This deletes{" "}
          <strong>
            <Name>{topic.name}</Name>
          </strong>{" "}
          and all of its messages. It cannot be undone.
        </p>
        <label className="row">
          <input type="checkbox" name="force" /> Force: also delete its subscriptions and waiting dead letters, and
          block new ones
        </label>
      </DeleteAction>
      <CreateSubscriptionAction topic={topic.name} />
      <Action label="Publish" Icon={Send} primary needs={[Permission.PUBLISH, topic.name]}>
        <Publish topic={topic} />
      </Action>
    </>
  );
}

/** Returns a partition's error as a sentence that names the partition once. */
function partitionError({ partition, error }: PartitionInfo): string {
  const message = error?.message ?? "";
  return message.startsWith(`partition ${partition} `)
    ? `P${message.slice(1)}.`
    : `Partition ${partition}: ${message}.`;
}

export function Problems({ topic }: Props) {
  const failed = topic.partitions.filter((p) => p.error);
  const storeError = allParts(topic).find((p) => p.tiering?.error)?.tiering?.error;
  return (
    <>
      {failed[0] && (
        <Notice tone="bad" title={`${plural(failed.length, "partition")} unavailable`}>
          This page leaves out their messages. {partitionError(failed[0])}
        </Notice>
      )}
      {topic.scheduled?.error && (
        <Notice tone="bad" title="Scheduled messages unavailable">
          {topic.scheduled.error.message}
        </Notice>
      )}
      {storeError && (
        <Notice tone="warn" title="Object store error">
          {storeError}
        </Notice>
      )}
      <CompactionProblem topic={topic} />
      {topic.warnings.map((warning) => (
        <Notice key={warning} tone="warn">
          {warning}
        </Notice>
      ))}
    </>
  );
}

const localBytes = (p: PartitionInfo) => p.tiering?.localBytes ?? p.bytes;

function Overview({ topic }: Props) {
  const { partitions, tiering } = topic;
  const parts = allParts(topic);
  const total = retainedMessages(topic);
  const largest = partitions.reduce((most, p) => max(most, countRetained(p)), 0n);
  const skew = (Number(largest) * partitions.filter((p) => !p.error).length) / Number(total);
  return (
    <>
      <Stats
        items={{
          Messages: [messageCount(topic), `In ${plural(partitions.length, "partition")}`],
          "Partition skew": [total > 0n ? `${skew.toFixed(2)}×` : none, "Largest partition ÷ average"],
          "Local disk": [bytes(sum(parts, localBytes)), `Per replica, with ${plural(topic.replicas, "replica")}`],
          "Object store": tiering
            ? [
                bytes(sum(parts, (p) => p.tiering?.tieredBytes ?? 0n)),
                `${bytes(sum(parts, (p) => p.tiering?.pendingBytes ?? 0n))} waiting for upload`,
              ]
            : [none, "Tiered storage is off"],
        }}
      />
      <PublishRate topic={topic} />
      <Card title="Partitions">
        <PagedTable
          columns={[
            "Partition",
            "Status",
            "Leader and replicas",
            "Messages",
            ">First offset",
            ">Next offset",
            ">Local",
            ">Tiered",
          ]}
          items={partitions}
        >
          {(p) => (
            <tr key={p.partition}>
              <th scope="row">
                <Link href={`/topics/${topic.name}/messages?partition=${p.partition}`}>{p.partition}</Link>
              </th>
              <td>
                <Health partitions={[p]} />
              </td>
              <td>
                {p.replicas
                  .toSorted((a, b) => Number(b === p.leader) - Number(a === p.leader))
                  .map((node, i) => (
                    <span key={i} className={`chip ${node === p.leader ? "info" : "plain"}`}>
                      {node}
                    </span>
                  ))}
              </td>
              {p.error ? (
                <td colSpan={5} className="muted name">
                  {p.error.message}
                </td>
              ) : (
                <>
                  <td>
                    <Bar value={countRetained(p)} of={largest}>
                      {p.compaction?.compactedEnd ? "≤ " : ""}
                      {count(countRetained(p))}
                    </Bar>
                  </td>
                  <td className="number">{p.logStart}</td>
                  <td className="number">{p.highWatermark}</td>
                  <td className="number">{bytes(localBytes(p))}</td>
                  <td className="number">{p.tiering ? bytes(p.tiering.tieredBytes) : none}</td>
                </>
              )}
            </tr>
          )}
        </PagedTable>
      </Card>
      <Compaction topic={topic} />
    </>
  );
}

const periodMinutes = new Map(Object.entries({ "1m": 1, "5m": 5, "1h": 60, "24h": 1440, "7d": 10080 }));

function PublishRate({ topic }: Props) {
  const [get, set] = useParams();
  const period = periodMinutes.has(get("period")) ? get("period") : "5m";
  const query = usePublishRate(topic, periodMinutes.get(period)! * 60_000);
  return (
    <Card
      title="Publish rate"
      note={hasGaps(topic) && "Inexact where messages are compacted"}
      actions={
        <Segmented
          label="Period"
          options={[...periodMinutes.keys()]}
          value={period}
          onChange={(period) => set({ period })}
        />
      }
    >
      <Loaded key={period} query={query}>
        {({ samples }) => <Chart samples={samples} unit="messages/s" />}
      </Loaded>
    </Card>
  );
}

function LossesTolerated({ lossesSurvived, lossesToleratedNow, atRisk }: Durability) {
  const now = lossesToleratedNow ?? (atRisk ? 0 : lossesSurvived);
  if (now >= lossesSurvived) return plural(lossesSurvived, "node");
  return (
    <>
      <Badge tone="warn">{now ? `Only ${plural(now, "more node")}` : "No further node"}</Badge>{" "}
      {plural(lossesSurvived, "node")} once all replicas are healthy
    </>
  );
}

function Settings({ topic }: Props) {
  const { durability } = topic;
  return (
    <>
      <Card title="Settings" actions={<EditTopic topic={topic} />}>
        <Facts
          items={{
            Partitions: count(topic.partitions.length),
            ...cleanupFacts(topic),
            "Retention time": duration(topic.retentionTime),
            ...(topic.extendedRetentionTime && { "Retained for subscriptions": duration(topic.extendedRetentionTime) }),
            "Retention size per partition": topic.retentionBytes ? bytes(topic.retentionBytes) : "Unlimited",
            ...(topic.cleanup?.policy === CleanupPolicy.COMPACT && {
              "Retention time": "Does not apply",
              "Retention size per partition": "Does not apply",
            }),
            "Local retention": duration(topic.tiering?.localRetentionTime),
            "Maximum message size": bytes(topic.maxMessageBytes),
            ...(topic.acceptsIds && { "Message ID window": duration(topic.idWindow) }),
            ...(topic.logAppendTime && { Timestamps: "Append time, for Kafka clients and seeks by event time" }),
            Owner: topic.owner || none,
            Labels: labels(topic.labels),
            ...(Object.keys(topic.unusedKafkaConfig).length > 0 && {
              "Kafka settings without effect": labels(topic.unusedKafkaConfig),
            }),
            Created: time(topic.createTime),
          }}
        />
      </Card>
      {durability && (
        <Card title="Durability">
          <Facts
            items={{
              Replicas: topic.replicas,
              "Fsynced before an ack": plural(durability.copiesAtAck, "replica"),
              "Survives the loss of": <LossesTolerated {...durability} />,
              "Survives a rack failure": durability.survivesRackLoss
                ? "Yes"
                : durability.rackRisk
                  ? `No: ${durability.rackRisk}`
                  : "No racks are configured",
            }}
          />
        </Card>
      )}
    </>
  );
}

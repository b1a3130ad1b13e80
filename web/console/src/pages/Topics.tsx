import { CleanupPolicy, Permission, type GetTopicResponse, type Topic } from "@tapedeck/client/api";
import { Layers, Plus } from "lucide-react";
import { useState } from "react";
import { Link, useLocation } from "wouter";
import { countRetained } from "../data/gaps";
import { hasGaps } from "../data/messages";
import { listPollMs, recentRate, usePoll, useTopic, useTopics } from "../data/queries";
import { client, refuseExisting } from "../data/session";
import { bytes, count, duration, nameHint, none, sum } from "../format";
import { Action, Field, FormDialog } from "../ui/dialog";
import { Card, Name, Page } from "../ui/layout";
import { Badge, EmptyList, Loaded, Unknown } from "../ui/status";
import { PagedTable } from "../ui/table";
import { policies, policyHint, policyNames, type PolicyName } from "./Compaction";
import { compactionSettings } from "./EditSettings";

export const retainedMessages = ({ partitions }: GetTopicResponse) => sum(partitions, countRetained);

export const messageCount = (topic: GetTopicResponse) =>
  `${hasGaps(topic) ? "≤ " : ""}${count(retainedMessages(topic))}`;

export function TopicsPage() {
  const query = useTopics();
  return (
    <Page
      title="Topics"
      actions={
        <Action label="Create topic" Icon={Plus} primary needs={[Permission.MANAGE]}>
          <CreateTopic />
        </Action>
      }
    >
      <Loaded query={query}>
        {(topics) => (
          <Card>
            <PagedTable
              columns={[
                "Name",
                "Status",
                ">Partitions",
                ">Replicas",
                ">Messages",
                ">Size",
                ">Messages/s",
                ">Retention",
              ]}
              items={topics}
              search={{ label: "Filter topics", text: (topic) => topic.name }}
              sort={{ Size: topicSize, Rate: (topic, signal) => recentRate(topic.name, signal) }}
              empty={
                <EmptyList items="topics" title="No topics yet" Icon={Layers}>
                  <p>A topic stores messages in replicated partitions. Create one here, or run:</p>
                  <pre>tapedeck topic create orders --partitions 4</pre>
                </EmptyList>
              }
            >
              {(topic) => <TopicRow key={topic.name} topic={topic} />}
            </PagedTable>
          </Card>
        )}
      </Loaded>
    </Page>
  );
}

async function topicSize(topic: Topic, signal: AbortSignal): Promise<number> {
  const parts = allParts(await client.admin.getTopic({ topic: topic.name }, { signal }));
  return parts.some((p) => p.error) ? Number.MAX_VALUE : Number(sum(parts, (p) => p.bytes));
}

function TopicRow({ topic }: { topic: Topic }) {
  const { data, error } = useTopic(topic.name, listPollMs);
  const rate = usePoll(["recent rate", topic.name], listPollMs, (call) => recentRate(topic.name, call.signal));
  const complete = data?.partitions.every((p) => !p.error) && data;
  return (
    <tr>
      <th scope="row" className="name">
        <Link href={`/topics/${topic.name}`}>
          <Name>{topic.name}</Name>
        </Link>
      </th>
      <td>{data && !error ? <Health partitions={allParts(data)} /> : <Unknown error={error} />}</td>
      <td className="number">{count(topic.partitions)}</td>
      <td className="number">{topic.replicas}</td>
      <td className="number">{complete ? messageCount(complete) : none}</td>
      <td className="number">{complete ? bytes(sum(allParts(complete), (p) => p.bytes)) : none}</td>
      <td className="number">{rate.data === undefined || rate.error ? none : rateText(rate.data)}</td>
      <td className="number">
        {topic.cleanup?.policy === CleanupPolicy.COMPACT ? "Compacted" : duration(topic.retentionTime)}
      </td>
    </tr>
  );
}

const rateText = (rate: number) => (rate > 0 && rate < 0.1 ? "< 0.1" : count(rate));

/** A topic's partitions, and the one that holds its scheduled messages. */
export function allParts({ partitions, scheduled }: GetTopicResponse) {
  return scheduled ? [...partitions, scheduled] : partitions;
}

export function Health({ partitions }: Pick<GetTopicResponse, "partitions">) {
  const error = partitions.find((p) => p.error)?.error;
  if (error)
    return (
      <Badge tone="bad" title={error.message}>
        {partitions.every((p) => p.error) ? "Unavailable" : "Partly unavailable"}
      </Badge>
    );
  if (partitions.some((p) => p.lacksSpace))
    return (
      <Badge tone="bad" title="Too few replicas are up and have disk space">
        Publishes fail
      </Badge>
    );
  const atRisk = partitions.some((p) => p.atRisk);
  if (partitions.some((p) => p.dataLoss))
    return (
      <Badge tone="warn" title="Messages are lost or may be; the topic's page names the offsets">
        {atRisk ? "Data loss, at risk" : "Data loss"}
      </Badge>
    );
  return atRisk ? (
    <Badge tone="warn" title="Replicas are down, behind, damaged or low on disk space">
      At risk
    </Badge>
  ) : (
    <Badge tone="good">Healthy</Badge>
  );
}

function CreateTopic() {
  const [, navigate] = useLocation();
  const [policy, setPolicy] = useState<PolicyName>("delete");
  const compaction = policy === "delete" ? [] : Object.entries(compactionSettings());
  const create = async (field: (name: string) => string) => {
    const name = field("name");
    const durations = compaction.map(([key, { label, parse }]) => {
      try {
        return [key, field(key).trim() ? parse(field(key).trim()) : undefined] as const;
      } catch (cause) {
        throw new Error(`${label} ${(cause as Error).message}.`, { cause });
      }
    });
    await refuseExisting(`Topic ${name}`, client.admin.getTopic({ topic: name }));
    await client.admin.createTopic({
      name,
      partitions: Number(field("partitions")),
      replicas: Number(field("replicas")),
      retentionTime: policy === "compact" ? undefined : { seconds: BigInt(Math.round(Number(field("days")) * 86400)) },
      cleanup: policy === "delete" ? undefined : { policy: policies[policy], ...Object.fromEntries(durations) },
    });
    navigate(`/topics/${name}`);
    return `Created ${name}`;
  };
  return (
    <FormDialog title="Create topic" submit="Create" onSubmit={create}>
      <Field label="Name" hint={nameHint}>
        <input name="name" required />
      </Field>
      <div className="columns">
        <Field label="Partitions">
          <input name="partitions" type="number" required min={1} max={10000} defaultValue={1} />
        </Field>
        <Field label="Replicas">
          <select name="replicas">
            <option value="">Default</option>
            {[1, 3, 5].map((n) => (
              <option key={n}>{n}</option>
            ))}
          </select>
        </Field>
        <Field label="Retention in days">
          <input
            name="days"
            type="number"
            required
            min={0.01}
            max={36500}
            step="any"
            defaultValue={7}
            disabled={policy === "compact"}
          />
        </Field>
      </div>
      <div className="columns wide">
        <Field label="Cleanup policy" hint={policyHint}>
          <select value={policy} onChange={(event) => setPolicy(event.target.value as PolicyName)}>
            {policyNames.map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </Field>
        {compaction.map(([key, { label, hint, text }]) => (
          <Field key={key} label={label} hint={hint}>
            <input name={key} defaultValue={text} />
          </Field>
        ))}
      </div>
    </FormDialog>
  );
}

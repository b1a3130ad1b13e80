import { durationFromMs } from "@bufbuild/protobuf/wkt";
import { Mode, Permission, type GetSubscriptionResponse, type Subscription } from "@tapedeck/client/api";
import { Plus } from "lucide-react";
import { useState } from "react";
import { Link, useLocation } from "wouter";
import { isUnavailable, listPollMs, useSubscription, useSubscriptions, useTopics } from "../data/queries";
import { client, refuseExisting } from "../data/session";
import { parseDuration, parseField } from "../data/units";
import { setWarnings } from "../data/warnings";
import { count, duration, nameHint, none } from "../format";
import { DiagnosisBadge, DiagnosisCell, isOk } from "../ui/Diagnosis";
import { Action, Field, FormDialog } from "../ui/dialog";
import { Card, Name, Page } from "../ui/layout";
import { Badge, EmptyList, Loaded, Unknown } from "../ui/status";
import { PagedTable } from "../ui/table";
import { boundedCount } from "./Counts";

export const fullName = ({ topic, name }: { topic: string; name: string }) => `${topic}/${name}`;

export const totalLag = ({ partitions, lag }: GetSubscriptionResponse) =>
  (partitions.some(isUnavailable) ? "≥ " : "") + count(lag);

/** An update removes a filter by setting it to "true". */
export const hasFilter = ({ filter }: { filter?: string }) => !!filter && filter !== "true";

export const defaultStuckAfter = durationFromMs(300_000);
export const breakerHint = "Allows ten dead letters per outage";
export const pubsubNameHint = "projects/PROJECT/subscriptions/ID";
export const shareGroupHint = "Its consumers read this subscription";
export const stuckAfterHint = "Work that stops for longer is an alarm";
const backlogWaitHint = "For a consumer that runs now and then";

export function modeName({ mode, keyOrdered, exactlyOnceDelivery }: Subscription | GetSubscriptionResponse): string {
  const name = mode !== Mode.SHARED ? "Ordered" : keyOrdered ? "Shared, ordered by key" : "Shared";
  return exactlyOnceDelivery ? `${name}, exactly once` : name;
}

export function SubscriptionsPage() {
  return (
    <Page title="Subscriptions" actions={<CreateSubscriptionAction />}>
      <SubscriptionList />
    </Page>
  );
}

export function SubscriptionList({ topic }: { topic?: string }) {
  const query = useSubscriptions(topic);
  return (
    <Loaded query={query}>
      {(subscriptions) => (
        <Card>
          <PagedTable
            columns={["Name", "Status", "Diagnosis", "Mode", ">Members", ">Lag", ">Backlog", ">Oldest unacked"]}
            items={subscriptions}
            search={{ label: "Filter subscriptions", text: fullName }}
            sort={{ Lag: lagOf }}
            empty={
              <EmptyList items="subscriptions" title="No subscriptions yet">
                <p>A subscription delivers a topic's messages and tracks their acks. Create one here, or run:</p>
                <pre>
                  tapedeck subscription create <Name>{`${topic ?? "orders"}/mail`}</Name>
                </pre>
              </EmptyList>
            }
          >
            {(subscription) => <SubscriptionRow key={fullName(subscription)} subscription={subscription} />}
          </PagedTable>
        </Card>
      )}
    </Loaded>
  );
}

async function lagOf(subscription: Subscription, signal: AbortSignal): Promise<number> {
  const { lag, partitions } = await client.admin.getSubscription({ subscription: fullName(subscription) }, { signal });
  return partitions.some(isUnavailable) ? Number.MAX_VALUE : Number(lag);
}

function SubscriptionRow({ subscription }: { subscription: Subscription }) {
  const name = fullName(subscription);
  const { data, error } = useSubscription(name, listPollMs);
  return (
    <tr>
      <th scope="row" className="name">
        <Link href={`/subscriptions/${name}`}>
          <Name>{name}</Name>
        </Link>
      </th>
      <td>{data && !error ? <SubscriptionStatus state={data} /> : <Unknown error={error} />}</td>
      <DiagnosisCell diagnosis={error ? undefined : data?.diagnosis} />
      <td>{modeName(subscription)}</td>
      <td className="number">{data ? count(data.members.length) : none}</td>
      <td className="number">{data ? totalLag(data) : none}</td>
      <td className="number">{boundedCount(data?.backlog)}</td>
      <td className="number">{duration(data?.oldestUnackedAge)}</td>
    </tr>
  );
}

export function SubscriptionStatus({ state }: { state: GetSubscriptionResponse }) {
  const { diagnosis, deadLetterTopic, deadLetterBacklog, lag } = state;
  if (!diagnosis) return <Badge tone="plain">Unknown</Badge>;
  if (!isOk(diagnosis)) return <DiagnosisBadge diagnosis={diagnosis} />;
  if (deadLetterBacklog?.waiting) return <Badge tone="warn">Dead letters</Badge>;
  const areLettersKnown = !deadLetterTopic || deadLetterBacklog;
  return <Badge tone={areLettersKnown ? "good" : "plain"}>{lag > 0n ? "Consuming" : "Up to date"}</Badge>;
}

export function CreateSubscriptionAction({ topic }: { topic?: string }) {
  return (
    <Action label="Create subscription" Icon={Plus} primary={!topic} needs={[Permission.MANAGE]}>
      <CreateSubscription topic={topic} />
    </Action>
  );
}

function CreateSubscription({ topic }: { topic?: string }) {
  const [, navigate] = useLocation();
  const [deadLetterTopic, setDeadLetterTopic] = useState("");
  const [pushUrl, setPushUrl] = useState("");
  const topics = useTopics().data;
  const create = async (field: (name: string) => string) => {
    const id = { topic: topic ?? field("topic"), name: field("name") };
    const stuckAfter = field("stuckAfter").trim();
    const backlogWait = field("maxBacklogWait").trim();
    await refuseExisting(`Subscription ${fullName(id)}`, client.admin.getSubscription({ subscription: fullName(id) }));
    const { warnings } = await client.admin.createSubscription({
      ...id,
      mode: field("mode") === "ordered" ? Mode.ORDERED : Mode.SHARED,
      keyOrdered: field("mode") === "key",
      start: { case: field("start") as "earliest" | "latest", value: {} },
      ackDeadline: { seconds: BigInt(Number(field("deadline"))) },
      filter: field("filter"),
      deadLetterTopic,
      maxDeliveryAttempts: Number(field("attempts")),
      push: pushUrl ? { url: pushUrl, signingSecret: field("secret") } : undefined,
      circuitBreaker: field("breaker") === "on",
      disableCircuitBreaker: field("breaker") === "off",
      stuckAfter: stuckAfter ? parseField("Stuck after", stuckAfter, parseDuration) : undefined,
      maxBacklogWait: backlogWait ? parseField("Maximum backlog wait", backlogWait, parseDuration) : undefined,
      pubsubName: field("pubsubName").trim(),
      declaredShareGroup: field("shareGroup"),
    });
    setWarnings(fullName(id), warnings);
    navigate(`/subscriptions/${fullName(id)}`);
    return `Created ${fullName(id)}`;
  };
  return (
    <FormDialog
      title={topic ? `Create subscription to ${topic}` : "Create subscription"}
      submit="Create"
      onSubmit={create}
    >
      <datalist id="topics">
        {topics?.map(({ name }) => (
          <option key={name} value={name} />
        ))}
      </datalist>
      {!topic && (
        <Field label="Topic">
          <input name="topic" list="topics" required />
        </Field>
      )}
      <Field label="Name" hint={nameHint}>
        <input name="name" required />
      </Field>
      <div className="columns">
        <Field label="Mode">
          <select name="mode">
            <option value="ordered">Ordered</option>
            <option value="shared">Shared</option>
            <option value="key">Shared, ordered by key</option>
          </select>
        </Field>
        <Field label="Start at">
          <select name="start">
            <option value="earliest">Oldest message</option>
            <option value="latest">Next new message</option>
          </select>
        </Field>
        <Field label="Ack deadline in seconds">
          <input name="deadline" type="number" required min={1} max={600} defaultValue={30} />
        </Field>
      </div>
      <Field label="Filter" hint='For example: attributes.region == "eu"'>
        <input name="filter" placeholder="All messages" />
      </Field>
      <div className="columns">
        <Field label="Dead-letter topic">
          <input
            list="topics"
            placeholder="None"
            value={deadLetterTopic}
            onChange={(event) => setDeadLetterTopic(event.target.value)}
          />
        </Field>
        <Field label="Maximum attempts">
          <input name="attempts" type="number" required min={1} defaultValue={5} disabled={!deadLetterTopic} />
        </Field>
      </div>
      <div className="columns">
        <Field label="Circuit breaker" hint={breakerHint}>
          <select name="breaker" disabled={!deadLetterTopic}>
            <option>on</option>
            <option>off</option>
          </select>
        </Field>
        <Field label="Stuck after" hint={stuckAfterHint}>
          <input name="stuckAfter" placeholder={duration(defaultStuckAfter)} />
        </Field>
        <Field label="Maximum backlog wait" hint={backlogWaitHint}>
          <input name="maxBacklogWait" placeholder="None" />
        </Field>
      </div>
      <div className="columns">
        <Field label="Pub/Sub subscription" hint={pubsubNameHint}>
          <input name="pubsubName" placeholder="None" />
        </Field>
        <Field label="Kafka share group" hint={shareGroupHint}>
          <input name="shareGroup" placeholder="None" />
        </Field>
      </div>
      <div className="columns">
        <Field label="Push URL" hint="Needs a shared mode">
          <input placeholder="None" value={pushUrl} onChange={(event) => setPushUrl(event.target.value)} />
        </Field>
        <Field label="Signing secret" hint="whsec_…; empty for unsigned requests">
          <input name="secret" type="password" autoComplete="off" disabled={!pushUrl} />
        </Field>
      </div>
    </FormDialog>
  );
}

/** Returns the current name of the topic that a subscription reads. */
export function topicOf(subscription: { topic: string; deletedTopic: string }): string {
  return subscription.deletedTopic || subscription.topic;
}

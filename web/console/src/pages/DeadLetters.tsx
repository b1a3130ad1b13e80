import type { Message } from "@tapedeck/client";
import { LetterState, Permission } from "@tapedeck/client/api";
import { Check, MailWarning, Undo2 } from "lucide-react";
import { useEffect, useState } from "react";
import { Link } from "wouter";
import { listPollMs, useSubscriptions, useTopic } from "../data/queries";
import { letterAttribute, useLetterState, useRedriveState } from "../data/redrive";
import { client } from "../data/session";
import { count, escapeControls, none, plural } from "../format";
import { Action, FormDialog } from "../ui/dialog";
import { Card, Name, Page } from "../ui/layout";
import { useMessageDrawer } from "../ui/params";
import { Badge, current, EmptyList, Loaded, Notice, Unknown } from "../ui/status";
import { PagedTable } from "../ui/table";
import { BacklogBadges, BacklogNotices } from "./DeadLetterBacklog";
import { MessageBrowser } from "./Messages";
import { fullName } from "./Subscriptions";
import { Problems } from "./Topic";
import { retainedMessages } from "./Topics";

interface RedriveReport {
  skipped: number;
  /** The positions and causes of the first skipped messages. */
  examples: string[];
}

const finishedStates = new Map([
  [LetterState.REDRIVEN, { label: "Redriven", title: "Its copy is stored" }],
  [LetterState.DISMISSED, { label: "Dismissed", title: "It was marked as dealt with" }],
  [LetterState.HANDLED, { label: "Handled", title: "It was redriven or dismissed before cluster version 8" }],
]);

function RedriveState({ topic, letter }: { topic: string; letter: Message }) {
  const state = current(useLetterState(topic, letter));
  if (state === undefined) return none;
  const finished = finishedStates.get(state);
  return finished ? (
    <Badge tone="plain" title={finished.title}>
      {finished.label}
    </Badge>
  ) : (
    <Badge tone="warn">Waiting</Badge>
  );
}

/** Offers the original topic as the target, whose subscriptions then all get the message. */
function Receivers({ topic }: { topic: string }) {
  const [toAll, setToAll] = useState(false);
  return (
    <>
      <label className="row">
        <input type="checkbox" name="toAll" onChange={(event) => setToAll(event.target.checked)} /> Publish to every
        subscription of <Name>{topic}</Name>
      </label>
      {toAll && (
        <Notice tone="warn">
          Subscriptions that have already processed the message receive it again. In a compacted topic, it also replaces
          a newer value of its key, or revives a deleted key.
        </Notice>
      )}
    </>
  );
}

/** The causes that are somebody's decision. The consumer's error does not explain them. */
const decisions = new Map([
  ["skipped", "Skipped"],
  ["circuit-breaker", "Circuit breaker"],
]);

/** The consumer's error, or else the broker's reason, cut to the column's width. The details show both in full. */
function Cause({ letter }: { letter: Message }) {
  const shown = escapeControls(letterAttribute(letter, "error") || letterAttribute(letter, "reason"));
  const decision = decisions.get(letterAttribute(letter, "cause"));
  return (
    <>
      {decision && (
        <span className="chip info" title={escapeControls(letterAttribute(letter, "reason"))}>
          {decision}
        </span>
      )}
      <div className="short-text" title={shown}>
        {shown || none}
      </div>
    </>
  );
}

export function DeadLettersPage() {
  const query = useSubscriptions();
  return (
    <Page title="Dead letters">
      <Loaded query={query}>
        {(subscriptions) => (
          <Card>
            <PagedTable
              columns={["Dead-letter topic", "Status", "Receives from", ">Messages"]}
              items={[...new Set(subscriptions.flatMap((s) => s.deadLetterTopic || []))].sort()}
              search={{ label: "Filter topics", text: (name) => name }}
              empty={
                <EmptyList
                  items="dead-letter topics"
                  title="No subscription has a dead-letter topic"
                  Icon={MailWarning}
                >
                  <p>
                    A dead-letter topic collects messages that fail repeatedly, so that they do not block the others.
                  </p>
                  <pre>tapedeck subscription update orders/mail --max-attempts 5 --dead-letter-topic orders.dead</pre>
                </EmptyList>
              }
            >
              {(name) => (
                <DeadLetterRow
                  key={name}
                  name={name}
                  sources={subscriptions.filter((s) => s.deadLetterTopic === name).map(fullName)}
                />
              )}
            </PagedTable>
          </Card>
        )}
      </Loaded>
    </Page>
  );
}

function useDeadLetters(name: string, intervalMs?: number) {
  const query = useTopic(name, intervalMs);
  const progress = useRedriveState(name, intervalMs);
  const topic = current(query);
  const unavailable = topic?.partitions.find((p) => p.error)?.error;
  const error = query.error ?? progress.error ?? (unavailable ? new Error(unavailable.message) : null);
  const state = topic && !error ? progress.data : undefined;
  const status = state?.backlog ? <BacklogBadges backlog={state.backlog} /> : <Unknown error={error} />;
  return { query, topic, waiting: state?.waiting, backlog: state?.backlog, status };
}

function DeadLetterRow({ name, sources }: { name: string; sources: string[] }) {
  const { topic, status } = useDeadLetters(name, listPollMs);
  return (
    <tr>
      <th scope="row" className="name">
        <Link href={`/dead-letters/${name}`}>
          <Name>{name}</Name>
        </Link>
      </th>
      <td>{status}</td>
      <td>
        {sources.slice(0, 3).map((source) => (
          <Link key={source} className="chip plain" href={`/subscriptions/${source}`}>
            <Name>{source}</Name>
          </Link>
        ))}
        {sources.length > 3 && `and ${count(sources.length - 3)} more`}
      </td>
      <td className="number">{topic ? count(retainedMessages(topic)) : none}</td>
    </tr>
  );
}

export function DeadLetterTopicPage({ name }: { name: string }) {
  const { query, topic, waiting, backlog, status } = useDeadLetters(name);
  const [report, setReport] = useState<RedriveReport>();
  const columns = {
    Subscription: (letter: Message) => escapeControls(letterAttribute(letter, "subscription")) || none,
    Attempts: (letter: Message) => escapeControls(letterAttribute(letter, "attempts")) || none,
    Redrive: (letter: Message) => <RedriveState topic={name} letter={letter} />,
    Error: (letter: Message) => <Cause letter={letter} />,
  };
  return (
    <Page
      title={name}
      parent={["Dead letters", "/dead-letters"]}
      badge={topic && status}
      actions={
        topic && (
          <>
            <Action label="Dismiss all" Icon={Check} needs={[Permission.CONSUME, `${name}/redrive`]}>
              <Dismiss topic={name} waiting={waiting} />
            </Action>
            <Action label="Redrive all" Icon={Undo2} primary needs={[Permission.CONSUME, `${name}/redrive`]}>
              <RedriveAll topic={name} waiting={waiting} onProgress={setReport} />
            </Action>
          </>
        )
      }
    >
      {backlog && <BacklogNotices backlog={backlog} />}
      {report && report.skipped > 0 && (
        <Notice tone="warn" title={`Skipped ${plural(report.skipped, "message")}`}>
          They still wait. Fix the cause and redrive them, or dismiss them.
          <ul>
            {report.examples.map((example) => (
              <li key={example}>{example}</li>
            ))}
          </ul>
        </Notice>
      )}
      <Loaded query={query}>
        {(topic) => (
          <>
            <Problems topic={topic} />
            <MessageBrowser
              topic={topic}
              columns={columns}
              actions={(letter) => <RedriveOne letter={letter} from={name} />}
            />
          </>
        )}
      </Loaded>
    </Page>
  );
}

function RedriveAll({
  topic,
  waiting,
  onProgress,
}: {
  topic: string;
  waiting: bigint | undefined;
  onProgress: (report: RedriveReport) => void;
}) {
  const [controller] = useState(() => new AbortController());
  useEffect(() => () => controller.abort(), [controller]);
  const redrive = async () => {
    let report: RedriveReport = { skipped: 0, examples: [] };
    const { redriven } = await client.redrive(topic, {
      signal: controller.signal,
      onProgress: ({ skipped }) => {
        const examples = skipped.map((s) => `Partition ${s.partition}, offset ${s.offset}: ${s.reason}`);
        report = { skipped: report.skipped + skipped.length, examples: [...report.examples, ...examples].slice(0, 10) };
        onProgress(report);
      },
    });
    return `Republished ${plural(redriven, "message")}`;
  };
  return (
    <FormDialog title={`Redrive ${topic}`} submit="Redrive" disabled={waiting === 0n} onSubmit={redrive}>
      <p>
        This republishes{" "}
        <strong>{waiting === undefined ? "all waiting messages" : plural(waiting, "waiting message")}</strong> to{" "}
        {waiting === 1n ? "the subscription in which it" : "the subscriptions in which they"} failed. Closing this
        dialog stops the redrive, and the next one continues from there.
      </p>
    </FormDialog>
  );
}

function Dismiss({ topic, waiting, letter }: { topic: string; waiting?: bigint; letter?: Message }) {
  const drawer = useMessageDrawer();
  const dismiss = async () => {
    const dismissed = await client.dismissDeadLetters(topic, letter && { message: letter });
    if (letter) drawer.close();
    return `Dismissed ${plural(dismissed, "message")}`;
  };
  const all = waiting === undefined ? "all waiting messages" : plural(waiting, "waiting message");
  return (
    <FormDialog title="Dismiss dead letters" submit="Dismiss" disabled={waiting === 0n} onSubmit={dismiss}>
      <p>
        This marks <strong>{letter ? "the message" : all}</strong> as dealt with. A redrive of the topic leaves a
        dismissed message out, and retention deletes it without an alert. Until then you can open it to redrive it.
      </p>
    </FormDialog>
  );
}

function RedriveOne({ letter, from }: { letter: Message; from: string }) {
  const drawer = useMessageDrawer();
  const topic = letterAttribute(letter, "topic");
  if (!topic) return <Notice tone="info">This message is not a dead letter.</Notice>;
  const error = letterAttribute(letter, "error");
  const redrive = async (field: (name: string) => string) => {
    await client.redrive(from, {
      message: letter,
      to: field("toAll") === "" ? undefined : topic,
      onProgress: ({ skipped }) => {
        if (skipped[0]) throw new Error(`The message was skipped: ${skipped[0].reason}`);
      },
    });
    drawer.close();
    return `Republished to ${topic}`;
  };
  return (
    <div className="row wrap">
      <RedriveState topic={from} letter={letter} />
      <p>
        <strong>Reason:</strong> {escapeControls(letterAttribute(letter, "reason"))}
        {error && (
          <>
            <br />
            <strong>Error:</strong> <code className="letter-error">{error}</code>
          </>
        )}
      </p>
      <div className="actions">
        <Action label="Dismiss" Icon={Check} needs={[Permission.CONSUME, `${from}/redrive`]}>
          <Dismiss topic={from} letter={letter} />
        </Action>
        <Action label="Redrive this message" Icon={Undo2} needs={[Permission.PUBLISH, topic]}>
          <FormDialog title="Redrive one message" submit="Redrive" onSubmit={redrive}>
            <p>This republishes the message to the subscription in which it failed, even if it was redriven before.</p>
            <Receivers topic={topic} />
          </FormDialog>
        </Action>
      </div>
    </div>
  );
}

import { keepPreviousData, useQuery } from "@tanstack/react-query";
import type { Message } from "@tapedeck/client";
import type { GetTopicResponse } from "@tapedeck/client/api";
import { ChevronLeft, ChevronRight, Pause, Play, RefreshCw } from "lucide-react";
import { memo, useState, type ReactNode } from "react";
import { kafkaHeaders } from "../data/headers";
import { tailSize, useLiveMessages } from "../data/live";
import { countInRange, hasGaps, max, pageSize, readPage, retainedRanges, type Range } from "../data/messages";
import { client } from "../data/session";
import { bytes, count, escapeControls, none, plural, preview, sum, time } from "../format";
import { Dialog, Field } from "../ui/dialog";
import { Card, Facts } from "../ui/layout";
import { useMessageDrawer, useParams } from "../ui/params";
import { Payload } from "../ui/Payload";
import { Badge, Empty, Loaded } from "../ui/status";
import { Table } from "../ui/table";

interface BrowserProps {
  topic: GetTopicResponse;
  /** Extra columns by name. */
  columns?: Record<string, (message: Message) => ReactNode>;
  /** Extra controls in a message's details. */
  actions?: (message: Message) => ReactNode;
}
type ListProps = BrowserProps & { partition: number | undefined };

const starts = {
  newest: "Newest",
  oldest: "Oldest",
  time: "Time",
  eventTime: "Event time",
  offset: "Offset",
  live: "Live tail",
};
const isTime = (from: string) => from === "time" || from === "eventTime";

export function MessageBrowser(props: BrowserProps) {
  const [get, set] = useParams();
  const [reloads, setReloads] = useState(0);
  const from = Object.hasOwn(starts, get("from")) ? get("from") : "newest";
  const partition = get("partition") ? Number(get("partition")) : undefined;
  const key = [props.topic.topicId, from, get("at"), partition, reloads].join();
  const changeStart = (from: string) =>
    set({
      from,
      at: isTime(from) ? new Date(time(new Date(Date.now() - 600_000))).toISOString() : from === "offset" ? "0" : "",
    });
  const submit = (form: FormData) => {
    const at = (form.get("at") as string | null) ?? "";
    set({ at: isTime(from) ? new Date(at).toISOString() : at });
    setReloads(reloads + 1);
  };
  return (
    <Card>
      <form
        className="toolbar"
        onSubmit={(event) => {
          event.preventDefault();
          submit(new FormData(event.currentTarget));
        }}
      >
        <Field label="Partition">
          <select value={get("partition")} onChange={(event) => set({ partition: event.target.value })}>
            <option value="">All</option>
            {props.topic.partitions.map((p) => (
              <option key={p.partition}>{p.partition}</option>
            ))}
          </select>
        </Field>
        <Field label="Start at">
          <select value={from} onChange={(event) => changeStart(event.target.value)}>
            {Object.entries(starts).map(([value, label]) => (
              <option key={value} value={value}>
                {label}
              </option>
            ))}
          </select>
        </Field>
        {isTime(from) && (
          <input
            name="at"
            aria-label="Local time"
            type="datetime-local"
            step={1}
            max="2200-01-01T00:00"
            required
            defaultValue={time(new Date(get("at")))}
          />
        )}
        {from === "offset" && (
          <input name="at" aria-label="Offset" inputMode="numeric" pattern="\d+" required defaultValue={get("at")} />
        )}
        {from !== "live" && (
          <>
            <button>
              {get("at") ? (
                "Go"
              ) : (
                <>
                  <RefreshCw /> Refresh
                </>
              )}
            </button>
            <div className="actions">
              <button type="button" onClick={() => changeStart("live")}>
                <Play /> Live tail
              </button>
            </div>
          </>
        )}
      </form>
      {from === "live" ? (
        <LiveList key={key} {...props} partition={partition} />
      ) : (
        <PagedList key={key} id={key} {...props} partition={partition} from={from} at={get("at")} />
      )}
      <MessageDetails {...props} />
    </Card>
  );
}

async function firstRanges(
  topic: string,
  partition: number | undefined,
  from: string,
  at: string,
  signal: AbortSignal,
): Promise<Range[]> {
  if (from === "offset" && !/^\d+$/.test(at)) throw new Error("The offset must be a whole number.");
  const start = from === "eventTime" ? { eventTime: new Date(at) } : new Date(at);
  const atTime = isTime(from) ? await client.offsetsAt(topic, start, { signal }) : [];
  return retainedRanges(await client.admin.getTopic({ topic }, { signal }), partition).map((range) => ({
    ...range,
    from: max(range.from, from === "offset" ? BigInt(at) : (atTime[range.partition] ?? 0n)),
  }));
}

function PagedList({ id, topic, columns, partition, from, at }: ListProps & { id: string; from: string; at: string }) {
  // The ranges at which each page after the first begins.
  const [pages, setPages] = useState<Range[][]>([]);
  const total = sum(retainedRanges(topic, partition), ({ to }) => to);
  const query = useQuery({
    queryKey: ["messages", id, pages.length, total > 0n],
    queryFn: async ({ signal }) => ({
      total,
      ...(await readPage(
        topic.name,
        pages.at(-1) ?? (await firstRanges(topic.name, partition, from, at, signal)),
        { newestFirst: from === "newest", gaps: hasGaps(topic) },
        signal,
      )),
    }),
    placeholderData: keepPreviousData,
    gcTime: 0,
  });
  return (
    <Loaded query={query}>
      {({ messages, rest, total: totalAtLoad }) => {
        if (messages.length === 0)
          return (
            <Empty title="No messages">
              <p>
                {at
                  ? `Nothing was appended at or after this ${from}.`
                  : "Messages appear here after they are published."}
              </p>
            </Empty>
          );
        const first = pages.length * pageSize;
        const last = first + messages.length;
        return (
          <>
            <div className="toolbar slim">
              <span className="muted">{from === "newest" ? "Newest" : "Oldest"} first</span>
              {from === "newest" && pages.length === 0 && total > totalAtLoad && (
                <button onClick={() => void query.refetch()}>Show newer messages</button>
              )}
              <div className="actions">
                <span className="muted">
                  {count(first + 1)}–{count(last)} of {hasGaps(topic) && rest.length > 0 && "at most "}
                  {count(BigInt(last) + sum(rest, countInRange))}
                </span>
                <button
                  aria-label="Previous page"
                  disabled={pages.length === 0}
                  onClick={() => setPages(pages.slice(0, -1))}
                >
                  <ChevronLeft />
                </button>
                <button
                  aria-label="Next page"
                  disabled={rest.length === 0 || query.isPlaceholderData}
                  onClick={() => setPages([...pages, rest])}
                >
                  <ChevronRight />
                </button>
              </div>
            </div>
            <MessageTable messages={messages} columns={columns} />
          </>
        );
      }}
    </Loaded>
  );
}

function LiveList({ topic, columns, partition }: ListProps) {
  const [paused, setPaused] = useState(false);
  const query = useLiveMessages(topic.name, topic.topicId, partition, paused);
  return (
    <Loaded query={query}>
      {({ messages, skipped }) => (
        <>
          <div className="toolbar slim">
            {paused ? <Badge tone="plain">Paused</Badge> : <Badge tone="good">Live</Badge>}
            <span className="muted">
              Up to {tailSize} messages, newest first.
              {skipped > 0n && ` Left out ${plural(skipped, "message")} to keep up.`}
            </span>
            <div className="actions">
              <button onClick={() => setPaused(!paused)}>
                {paused ? (
                  <>
                    <Play /> Resume
                  </>
                ) : (
                  <>
                    <Pause /> Pause
                  </>
                )}
              </button>
            </div>
          </div>
          {messages.length > 0 ? (
            <MessageTable messages={messages} columns={columns} />
          ) : (
            <Empty title="Waiting for messages" />
          )}
        </>
      )}
    </Loaded>
  );
}

const positionOf = ({ partition, offset }: Message) => `${partition}-${offset}`;

export function MessageTable({ messages, columns }: { messages: Message[] } & Pick<BrowserProps, "columns">) {
  return (
    <Table
      columns={["Appended", ">Partition", ">Offset", "Key", "Payload", ...(columns ? Object.keys(columns) : [">Size"])]}
    >
      {messages.map((message) => (
        <MessageRow key={positionOf(message)} message={message} columns={columns} />
      ))}
    </Table>
  );
}

const MessageRow = memo(function MessageRow({
  message,
  columns,
}: { message: Message } & Pick<BrowserProps, "columns">) {
  const drawer = useMessageDrawer();
  // The button makes the row's click handler available to the keyboard.
  return (
    <tr className="clickable" onClick={() => drawer.open(positionOf(message))}>
      <td>
        <button className="link" aria-haspopup="dialog">
          {time(message.appendTime, true)}
        </button>
      </td>
      <td className="number">{message.partition}</td>
      <td className="number">{message.offset}</td>
      <td className="key">
        <code>{preview(message.key) || none}</code>
      </td>
      <td className="clip">
        {message.tombstone ? <Badge tone="plain">Tombstone</Badge> : <code>{preview(message.payload) || none}</code>}
      </td>
      {columns ? (
        Object.entries(columns).map(([name, cell]) => <td key={name}>{cell(message)}</td>)
      ) : (
        <td className="number">{bytes(message.payload.length)}</td>
      )}
    </tr>
  );
});

/** Shows the message that the URL names. */
export function MessageDetails(props: BrowserProps) {
  const { position, close } = useMessageDrawer();
  return position && <Details key={position} {...props} position={position} onClose={close} />;
}

function Details({ topic, actions, position, onClose }: BrowserProps & { position: string; onClose: () => void }) {
  return (
    <Dialog title={`Message in ${topic.name}`} className="drawer" onClose={onClose}>
      <MessageView key={topic.topicId} topic={topic.name} position={position} actions={actions} />
    </Dialog>
  );
}

/** Fetches and shows the message at a position of the form "partition-offset". */
export function MessageView({
  topic,
  position,
  actions,
}: { topic: string; position: string } & Pick<BrowserProps, "actions">) {
  const query = useQuery({
    queryKey: ["message", topic, position],
    queryFn: async ({ signal }) => {
      const [, partition, offset] = /^(\d+)-(\d+)$/.exec(position) ?? [];
      const message =
        offset &&
        (
          await client.fetch(topic, {
            partition: Number(partition),
            offset: BigInt(offset),
            maxMessages: 1,
            privateCopies: true, // a link can name one
            signal,
          })
        ).messages[0];
      if (!message || message.offset !== BigInt(offset)) throw new Error("The topic has no message at this position.");
      return message;
    },
    gcTime: 0,
  });
  return (
    <div className="body">
      <Loaded query={query}>
        {(message) => (
          <>
            {actions?.(message)}
            <Facts
              items={{
                Partition: message.partition,
                Offset: message.offset,
                ...(message.id && { ID: <code>{message.id}</code> }),
                "Payload size": message.tombstone ? "None: a tombstone" : bytes(message.payload.length),
                Key: <code>{preview(message.key, Infinity) || none}</code>,
                Appended: time(message.appendTime, true),
                "Event time": time(message.eventTime, true),
              }}
            />
            <Payload data={message.payload} fileName={`${topic}-${position}.bin`} />
            <Attributes attributes={message.attributes} />
          </>
        )}
      </Loaded>
    </div>
  );
}

/** A record can have far more headers than a page can show. */
const maxShownHeaders = 1000;

function Attributes({ attributes }: { attributes: Record<string, string> }) {
  const headers = kafkaHeaders(attributes);
  const pairs: [name: string, value: string | null][] = headers
    ? headers
        .slice(0, maxShownHeaders)
        .map(({ name, value }) => [preview(name, Infinity), value && preview(value, Infinity)])
    : Object.entries(attributes)
        .sort()
        .map(([name, value]) => [escapeControls(name), escapeControls(value)]);
  return (
    <>
      <h3>{headers ? "Kafka headers" : "Attributes"}</h3>
      {pairs.length === 0 ? (
        <p className="muted">This message has no attributes.</p>
      ) : (
        <div className="card attributes">
          <Table columns={["Name", "Value"]}>
            {pairs.map(([name, value], i) => (
              <tr key={i}>
                <td>
                  <code>{name}</code>
                </td>
                <td>{value === null ? <span className="muted">Null</span> : <code>{value}</code>}</td>
              </tr>
            ))}
          </Table>
        </div>
      )}
      {headers && headers.length > pairs.length && <p className="muted">And {headers.length - pairs.length} more.</p>}
    </>
  );
}

import { Permission, type GetTopicResponse, type ScheduledMessage } from "@tapedeck/client/api";
import { CalendarClock, ChevronLeft, ChevronRight, X } from "lucide-react";
import { useState } from "react";
import { detailPollMs, usePoll } from "../data/queries";
import { client } from "../data/session";
import { none, plural, preview, time } from "../format";
import { Action, FormDialog } from "../ui/dialog";
import { Card } from "../ui/layout";
import { Empty, Loaded, Notice } from "../ui/status";
import { Table } from "../ui/table";

export function Scheduled({ topic: { name: topic } }: { topic: GetTopicResponse }) {
  const [tokens, setTokens] = useState<string[]>([]);
  const pageToken = tokens.at(-1) ?? "";
  const query = usePoll(["scheduled", topic, pageToken], detailPollMs, (call) =>
    client.scheduled.listScheduled({ topic, pageToken, pageSize: 50 }, call),
  );
  return (
    <Loaded query={query}>
      {({ messages, pending, problem, nextPageToken }) => (
        <>
          {problem && (
            <Notice tone="bad" title="Due messages are not being released">
              {problem}
            </Notice>
          )}
          <Card>
            {pending === 0n ? (
              <Empty title="No scheduled messages" Icon={CalendarClock}>
                <p>To schedule one, publish it with a delay.</p>
              </Empty>
            ) : (
              <>
                <div className="toolbar">
                  <span className="muted">{plural(pending, "pending message")}, in storage order</span>
                  <div className="actions">
                    <button
                      aria-label="Previous page"
                      disabled={tokens.length === 0}
                      onClick={() => setTokens(tokens.slice(0, -1))}
                    >
                      <ChevronLeft />
                    </button>
                    <button
                      aria-label="Next page"
                      disabled={!nextPageToken}
                      onClick={() => setTokens([...tokens, nextPageToken])}
                    >
                      <ChevronRight />
                    </button>
                  </div>
                </div>
                <Table columns={["Due", "ID", "Key", "Payload", ">Action"]}>
                  {[...new Map(messages.map((scheduled) => [scheduled.id, scheduled])).values()].map((scheduled) => (
                    <Row key={scheduled.id} topic={topic} scheduled={scheduled} />
                  ))}
                </Table>
              </>
            )}
          </Card>
        </>
      )}
    </Loaded>
  );
}

function Row({ topic, scheduled: { id, due, message } }: { topic: string; scheduled: ScheduledMessage }) {
  const cancel = async () => {
    const { canceledIds } = await client.scheduled.cancelScheduled({ topic, ids: [id] });
    if (canceledIds.length === 0) throw new Error("The message was already released or canceled.");
    return `Canceled ${id}`;
  };
  return (
    <tr>
      <td>{due.case === "dueTime" ? time(due.value) : none}</td>
      <td>{id}</td>
      <td className="key">
        <code>{(message && preview(message.key)) || none}</code>
      </td>
      <td className="clip">
        <code>{(message && preview(message.payload)) || none}</code>
      </td>
      <td className="number">
        <Action label="Cancel" Icon={X} needs={[Permission.PUBLISH, topic]}>
          <FormDialog title="Cancel a scheduled message" submit="Delete message" danger onSubmit={cancel}>
            <p>
              This deletes the pending message <strong>{id}</strong>. It cannot be undone.
            </p>
          </FormDialog>
        </Action>
      </td>
    </tr>
  );
}

import { Permission, type GetTopicResponse, type ScheduledMessage } from "@tapedeck/client/api";
import { CalendarClock, X } from "lucide-react";
import { useState } from "react";
import { detailPollMs, usePoll } from "../data/queries";
import { loadScheduled } from "../data/scheduled";
import { client } from "../data/session";
import { count, none, plural, preview, time } from "../format";
import { Action, FormDialog } from "../ui/dialog";
import { Card } from "../ui/layout";
import { useParams } from "../ui/params";
import { Empty, Loaded, Notice } from "../ui/status";
import { PagedTable } from "../ui/table";

export function Scheduled({ topic: { name: topic } }: { topic: GetTopicResponse }) {
  const [tokens, setTokens] = useState<string[]>([]);
  const pageToken = tokens.at(-1) ?? "";
  const query = usePoll(["scheduled", topic, pageToken], detailPollMs, (call) => loadScheduled(topic, pageToken, call));
  const [, setParams] = useParams();
  const showSet = (next: string[]) => {
    setTokens(next);
    setParams({ page: "" });
  };
  return (
    <Loaded query={query}>
      {({ messages, pending, problem, nextPageToken }) => (
        <>
          {problem && (
            <Notice tone="bad" title="Not all messages can be released">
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
                  {tokens.length === 0 && (!nextPageToken || BigInt(messages.length) >= pending) ? (
                    <span className="muted">{plural(pending, "pending message")}, by due time</span>
                  ) : (
                    <>
                      <span className="muted">
                        {count(messages.length)} of {plural(pending, "pending message")}, by due time. Another set can
                        have earlier ones.
                      </span>
                      <div className="actions">
                        <button disabled={tokens.length === 0} onClick={() => showSet(tokens.slice(0, -1))}>
                          Previous set
                        </button>
                        <button disabled={!nextPageToken} onClick={() => showSet([...tokens, nextPageToken])}>
                          Next set
                        </button>
                      </div>
                    </>
                  )}
                </div>
                <PagedTable columns={["Due", "ID", "Key", "Payload", ">Action"]} items={messages}>
                  {(scheduled) => <Row key={scheduled.id} topic={topic} scheduled={scheduled} />}
                </PagedTable>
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

import { MoveState, type Move } from "@tapedeck/client/api";
import { detailPollMs, usePoll } from "../data/queries";
import { client } from "../data/session";
import { bytes, count, none } from "../format";
import { Bar, Card, Name } from "../ui/layout";
import { Badge, Notice } from "../ui/status";
import { PagedTable } from "../ui/table";

/** Merges the moves that wait for the same reason, so that many of them take one row. */
function mergeWaiting(moves: Move[]): { move: Move; others: number }[] {
  const rows = new Map<string | number, { move: Move; others: number }>();
  for (const [i, move] of moves.entries()) {
    const key =
      move.state === MoveState.RUNNING ? i : [move.state, move.reason, move.fromNode, move.toNode, move.blocker].join();
    const row = rows.get(key);
    if (row) row.others++;
    else rows.set(key, { move, others: 0 });
  }
  return [...rows.values()];
}

/** Shows nothing while no replica needs to move, or the cluster cannot report its moves. */
export function Rebalance() {
  const { data, error } = usePoll(["rebalance"], detailPollMs, (call) => client.cluster.getRebalance({}, call));
  if (!data || error) return null;
  return (
    <>
      {data.paused && (
        <Notice tone="warn" title="Rebalancing is paused">
          The cluster starts no moves, including repairs and drains.
        </Notice>
      )}
      {data.repairSuspended && (
        <Notice tone="warn" title="Repair is suspended">
          {data.repairSuspended}
        </Notice>
      )}
      {data.moves.length > 0 && (
        <Card
          title="Rebalancing"
          note={`${count(data.running)} running, ${count(data.queued)} queued, ${count(data.blocked)} blocked`}
        >
          <PagedTable
            param="moves"
            columns={["Group", "Status", "Reason", "From", "To", "Progress"]}
            items={[...mergeWaiting(data.moves).entries()]}
          >
            {([i, { move, others }]) => (
              <tr key={i}>
                <th scope="row">
                  <Name>{move.group}</Name>
                  {others > 0 && <span className="muted"> and {count(others)} more</span>}
                </th>
                <td>
                  {move.state === MoveState.RUNNING ? (
                    <Badge tone="info">Running</Badge>
                  ) : move.state === MoveState.BLOCKED ? (
                    <Badge tone="warn">Blocked</Badge>
                  ) : (
                    <Badge tone="plain">Queued</Badge>
                  )}
                </td>
                <td>{move.reason}</td>
                <td>{move.fromNode || none}</td>
                <td>{move.toNode || none}</td>
                <td className="name">
                  {move.blocker ||
                    (move.bytes > 0n ? (
                      <Bar value={move.copiedBytes} of={move.bytes}>
                        {bytes(move.copiedBytes)} of {bytes(move.bytes)}
                      </Bar>
                    ) : (
                      none
                    ))}
                </td>
              </tr>
            )}
          </PagedTable>
        </Card>
      )}
    </>
  );
}

import { Permission, type GetGroupResponse, type PartitionInfo } from "@tapedeck/client/api";
import { useQuery } from "@tanstack/react-query";
import { History } from "lucide-react";
import { useState } from "react";
import { countMessages, lastPosition } from "../data/gaps";
import { max } from "../data/messages";
import { client, groupPrefix, usePermission } from "../data/session";
import { count, none, plural, sum, time } from "../format";
import { Action, Field, FormDialog } from "../ui/dialog";
import { Segmented, Stats } from "../ui/layout";
import { Notice } from "../ui/status";

type Props = { state: GetGroupResponse };

export function ResetOffsetsAction({ state }: Props) {
  const resource = groupPrefix + state.group!.name;
  const mayConsume = usePermission(Permission.CONSUME, resource);
  if (state.partitions.length === 0) return null;
  return (
    <Action
      label="Reset offsets"
      Icon={History}
      needs={[mayConsume ? Permission.CONSUME : Permission.MANAGE, resource]}
    >
      <ResetOffsets state={state} />
    </Action>
  );
}

const min = (a: bigint, b: bigint) => (a < b ? a : b);

function offsetError(p: PartitionInfo, text: string): string | undefined {
  const { partition, logStart, highWatermark } = p;
  if (/^\d+$/.test(text) && BigInt(text) >= logStart && BigInt(text) <= lastPosition(p)) return undefined;
  return `The offset in partition ${partition} must be between ${logStart} and ${highWatermark}.`;
}

function ResetOffsets({ state }: Props) {
  const group = state.group!.name;
  const topics = [...new Set(state.partitions.map((p) => p.topic))];
  const [topic, setTopic] = useState(topics[0] ?? "");
  const [partition, setPartition] = useState("");
  const [target, setTarget] = useState("Oldest");
  const [typed, setTyped] = useState("");
  const [at, setAt] = useState(() => time(new Date(Date.now() - 3_600_000)));
  const [confirmed, setConfirmed] = useState("");
  const lookup = useQuery({
    queryKey: ["reset", topic],
    queryFn: ({ signal }) => client.admin.getTopic({ topic }, { signal }),
    gcTime: 0,
  });
  const byTime = useQuery({
    queryKey: ["reset", topic, at],
    queryFn: ({ signal }) => client.offsetsAt(topic, { eventTime: new Date(at) }, { signal }),
    enabled: target === "Time" && at !== "",
    gcTime: 0,
  });
  const all = lookup.data?.partitions ?? [];
  const logs = all.filter((p) => partition === "" || String(p.partition) === partition);
  const incomplete = (target === "Offset" && typed === "") || (target === "Time" && !byTime.data);
  const problems = logs.map(
    (p) => p.error?.message ?? (target === "Offset" && !incomplete ? offsetError(p, typed) : undefined),
  );
  const error =
    lookup.error?.message ?? problems.find(Boolean) ?? (target === "Time" ? byTime.error?.message : undefined);
  const ready = logs.length > 0 && !incomplete && !error;

  const committed = new Map(
    state.partitions.filter((p) => p.topic === topic).map((p) => [p.partition, p.committedOffset]),
  );
  const offsetIn = (p: PartitionInfo) => {
    if (target === "Offset") return BigInt(typed);
    if (target === "Time") return byTime.data?.[p.partition] ?? p.logStart;
    return target === "Oldest" ? p.logStart : p.highWatermark;
  };
  // A partition without a committed offset counts from its start.
  const moves = (ready ? logs : []).map((p) => ({
    partition: p.partition,
    from: min(max(committed.get(p.partition) ?? 0n, p.logStart), p.highWatermark),
    offset: offsetIn(p),
    gaps: p.gaps,
  }));
  const repeated = sum(moves, (move) => countMessages(move, move.offset, move.from));
  const skipped = sum(moves, (move) => countMessages(move, move.from, move.offset));
  // A confirmation applies to one target only.
  const choice = JSON.stringify([topic, partition, target, typed, at]);
  const maySkip = confirmed === choice;
  const reset = async () => {
    // Using the previewed offsets ensures that no message is skipped that the user was not told about.
    const offsets = moves.map(({ partition, offset }) => ({ partition, offset }));
    await client.groupOffsets.setGroupOffsets({ group, topic, offsets });
    return `Reset the offsets of ${plural(offsets.length, "partition")}`;
  };
  return (
    <FormDialog
      title={`Reset the offsets of ${group}`}
      submit={skipped > 0n ? "Skip messages" : "Reset"}
      danger={skipped > 0n}
      disabled={!ready || state.members.length > 0 || (skipped > 0n && !maySkip)}
      onSubmit={reset}
    >
      <div className="columns">
        <Field label="Topic">
          <select
            value={topic}
            onChange={(event) => {
              setTopic(event.target.value);
              setPartition("");
            }}
          >
            {topics.map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </Field>
        <Field label="Partition">
          <select value={partition} onChange={(event) => setPartition(event.target.value)}>
            <option value="">All</option>
            {all.map((p) => (
              <option key={p.partition}>{p.partition}</option>
            ))}
          </select>
        </Field>
      </div>
      <div className="row wrap">
        Continue at{" "}
        <Segmented label="Target" options={["Oldest", "End", "Time", "Offset"]} value={target} onChange={setTarget} />
      </div>
      {target === "Time" && (
        <Field label={`Record timestamp (${Intl.DateTimeFormat().resolvedOptions().timeZone})`}>
          <input type="datetime-local" step={1} required value={at} onChange={(event) => setAt(event.target.value)} />
        </Field>
      )}
      {target === "Offset" && (
        <Field label="New offset">
          <input inputMode="numeric" value={typed} onChange={(event) => setTyped(event.target.value.trim())} />
        </Field>
      )}
      <div aria-live="polite">
        <Stats
          items={{
            "Read again": [ready ? count(repeated) : none, "Messages before the committed offsets"],
            Skipped: [ready ? count(skipped) : none, "Messages that the group will not read"],
          }}
        />
      </div>
      {error && <Notice tone="bad">{error}</Notice>}
      {state.members.length > 0 && (
        <Notice tone="warn">The group has {plural(state.members.length, "member")}. Stop its consumers first.</Notice>
      )}
      {skipped > 0n && (
        <label className="row">
          <input
            type="checkbox"
            checked={maySkip}
            onChange={(event) => setConfirmed(event.target.checked ? choice : "")}
          />{" "}
          Skip {plural(skipped, "message")} without reading them
        </label>
      )}
    </FormDialog>
  );
}

import { useQuery } from "@tanstack/react-query";
import type { GetSubscriptionResponse } from "@tapedeck/client/api";
import { useState } from "react";
import { countMessages, lastPosition } from "../data/gaps";
import { max } from "../data/messages";
import { isUnavailable } from "../data/queries";
import { client } from "../data/session";
import { count, none, plural, sum, time } from "../format";
import { Field, FormDialog } from "../ui/dialog";
import { Segmented, Stats } from "../ui/layout";
import { Notice } from "../ui/status";
import { fullName, hasFilter, topicOf } from "./Subscriptions";

const presetMinutes = { "10 minutes ago": 10, "1 hour ago": 60, "1 day ago": 1440 };
const minutesAgo = (minutes: number) => time(new Date(Date.now() - minutes * 60_000));

export function Replay({ state }: { state: GetSubscriptionResponse }) {
  const [target, setTarget] = useState("Time");
  const [at, setAt] = useState(() => minutesAgo(10));
  const [confirmed, setConfirmed] = useState("");
  const [byEventTime, setByEventTime] = useState(false);
  const lookup = useQuery({
    queryKey: ["offsets", topicOf(state), at, byEventTime],
    queryFn: ({ signal }) =>
      client.offsetsAt(topicOf(state), byEventTime ? { eventTime: new Date(at) } : new Date(at), { signal }),
    enabled: target === "Time" && at !== "",
    gcTime: 0,
  });
  const [offsets, setOffsets] = useState<Record<number, string>>({});
  const [partition, setPartition] = useState(0);
  const [snapshotName, setSnapshotName] = useState("");
  const snapshots = useQuery({
    queryKey: ["snapshots", fullName(state)],
    queryFn: ({ signal }) => client.admin.listSnapshots({ subscription: fullName(state) }, { signal }),
    enabled: target === "Snapshot",
    gcTime: 0,
  });
  const snapshot = snapshots.data?.snapshots.find(({ name }) => name === snapshotName);
  const unavailable = state.partitions.find(isUnavailable)?.error;
  const typed = Object.entries(offsets).filter(([, text]) => text !== "");
  const error =
    unavailable ??
    { Time: lookup.error, Snapshot: snapshots.error, Offset: offsetError(state, typed) }[target as "Time"];
  // The offset for each partition that moves. Undefined until the target is known.
  const targets: [number, bigint][] | undefined = {
    Time: () => lookup.data && [...lookup.data.entries()],
    Oldest: () => state.partitions.map((p): [number, bigint] => [p.partition, p.logStart]),
    End: () => state.partitions.map((p): [number, bigint] => [p.partition, p.highWatermark]),
    Offset: () =>
      error || typed.length === 0 ? undefined : typed.map(([p, text]): [number, bigint] => [Number(p), BigInt(text)]),
    // Partitions that were added after the snapshot start from their oldest message.
    Snapshot: () =>
      snapshot &&
      state.partitions.map(({ partition }): [number, bigint] => [
        partition,
        snapshot.cursors.find((c) => c.partition === partition)?.cursor ?? 0n,
      ]),
  }[target as "Time"]();
  const ready = targets !== undefined && !error;

  const moves = (targets ?? []).flatMap(([partition, offset]) => {
    const p = state.partitions[partition];
    return p ? [{ partition, gaps: p.gaps, cursor: max(p.cursor, p.logStart), offset: max(offset, p.logStart) }] : [];
  });
  const repeated = sum(moves, (move) => countMessages(move, move.offset, move.cursor));
  const skipped = sum(moves, (move) => countMessages(move, move.cursor, move.offset));
  const deleted = sum(targets ?? [], ([partition, offset]) => {
    const p = state.partitions[partition];
    return p ? countMessages(p, offset, p.logStart) : 0n;
  });
  // A confirmation applies to one target only.
  const choice = JSON.stringify([target, at, byEventTime, offsets, snapshotName]);
  const maySkip = confirmed === choice;
  const seek = async () => {
    // Using the previewed offsets ensures that no message is skipped that the user was not told about.
    await client.seek(fullName(state), { offsets: moves });
    return `Moved the cursors of ${fullName(state)}`;
  };
  return (
    <FormDialog
      title={`Replay ${fullName(state)}`}
      submit={skipped > 0n ? "Skip messages" : "Replay messages"}
      danger={skipped > 0n}
      disabled={!ready || (skipped > 0n && !maySkip)}
      onSubmit={seek}
    >
      <div className="row wrap">
        Restart delivery at{" "}
        <Segmented
          label="Target"
          options={["Time", "Offset", "Snapshot", "Oldest", "End"]}
          value={target}
          onChange={setTarget}
        />
      </div>
      {target === "Time" && (
        <>
          <Field
            label={`${byEventTime ? "Event" : "Append"} time (${Intl.DateTimeFormat().resolvedOptions().timeZone})`}
          >
            <input type="datetime-local" step={1} required value={at} onChange={(event) => setAt(event.target.value)} />
          </Field>
          <div className="row wrap">
            {Object.entries(presetMinutes).map(([label, minutes]) => (
              <button key={label} type="button" onClick={() => setAt(minutesAgo(minutes))}>
                {label}
              </button>
            ))}
          </div>
          <label className="row">
            <input type="checkbox" checked={byEventTime} onChange={(event) => setByEventTime(event.target.checked)} />{" "}
            Use the event times of the messages
          </label>
        </>
      )}
      {target === "Offset" && (
        <div className="columns">
          <Field
            label="Partition"
            hint={`New cursors: ${typed.map(([p, text]) => `${p}/${text}`).join(", ") || "none yet"}`}
          >
            <select value={partition} onChange={(event) => setPartition(Number(event.target.value))}>
              {state.partitions.map((p) => (
                <option key={p.partition}>{p.partition}</option>
              ))}
            </select>
          </Field>
          <Field label="Offset" hint={`The cursor is at ${state.partitions[partition]?.cursor}`}>
            <input
              inputMode="numeric"
              value={offsets[partition] ?? ""}
              onChange={(event) => setOffsets({ ...offsets, [partition]: event.target.value.trim() })}
            />
          </Field>
        </div>
      )}
      {target === "Snapshot" && (
        <Field
          label="Snapshot"
          hint={
            snapshots.data?.snapshots.length === 0 ? "Create one with tapedeck subscription snapshot create" : undefined
          }
        >
          <select value={snapshotName} onChange={(event) => setSnapshotName(event.target.value)}>
            <option value="">Select one</option>
            {snapshots.data?.snapshots.map(({ name, createTime }) => (
              <option key={name} value={name}>
                {name} ({time(createTime)})
              </option>
            ))}
          </select>
        </Field>
      )}
      <div aria-live="polite">
        <Stats
          items={{
            "Delivered again": [ready ? count(repeated) : none, "Messages before the current cursors"],
            Skipped: [ready ? count(skipped) : none, "Messages that will not be delivered"],
          }}
        />
      </div>
      {ready && deleted > 0n && (
        <Notice tone="warn">The target includes {plural(deleted, "message")} that the topic no longer has.</Notice>
      )}
      {error && <Notice tone="bad">{error.message}</Notice>}
      <p className="muted">
        Consumers can keep running. Messages that are in flight or were acknowledged out of order are also delivered
        again.{hasFilter(state) && " The counts include messages that the filter excludes."}
      </p>
      {ready && skipped > 0n && (
        <label className="row">
          <input
            type="checkbox"
            checked={maySkip}
            onChange={(event) => setConfirmed(event.target.checked ? choice : "")}
          />{" "}
          Skip {plural(skipped, "message")} without delivering them
        </label>
      )}
    </FormDialog>
  );
}

function offsetError(state: GetSubscriptionResponse, typed: [partition: string, offset: string][]): Error | undefined {
  for (const [partition, text] of typed) {
    const p = state.partitions[Number(partition)]!;
    const { logStart, highWatermark } = p;
    if (!/^\d+$/.test(text) || BigInt(text) < logStart || BigInt(text) > lastPosition(p))
      return new Error(`The offset in partition ${partition} must be between ${logStart} and ${highWatermark}.`);
  }
}

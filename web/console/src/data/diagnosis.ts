import { Mode, PushState, type GetSubscriptionResponse, type PushStatus } from "@tapedeck/client/api";
import { duration, plural } from "../format";
import type { Tone } from "../ui/status";
import { isUnavailable } from "./queries";

export interface Finding {
  tone: Tone;
  label: string;
  text: string;
}

/** Returns a partition's error as a sentence that names the partition once. */
export function partitionError({ partition, error }: { partition: number; error?: { message: string } }): string {
  const message = error?.message ?? "";
  return message.startsWith(`partition ${partition} `)
    ? `P${message.slice(1)}.`
    : `Partition ${partition}: ${message}.`;
}

function diagnosePush({ state, reason, lastError, warnings }: PushStatus): Finding[] {
  const byState: Partial<Record<PushState, Finding>> = {
    [PushState.UNSPECIFIED]: { tone: "warn", label: "Push state unknown", text: `${reason}.` },
    [PushState.FAILING]: { tone: "warn", label: "Push failing", text: `The last request failed: ${lastError}.` },
    [PushState.PAUSED]: { tone: "bad", label: "Push paused", text: `The endpoint is failing: ${lastError}.` },
    [PushState.BLOCKED]: { tone: "bad", label: "Push blocked", text: `Nothing is posted: ${reason}.` },
  };
  const findings = byState[state] ? [byState[state]] : [];
  if (warnings.length > 0) findings.push({ tone: "warn", label: "Check allowlists", text: `${warnings.join("; ")}.` });
  return findings;
}

/** Explains why a subscription does not advance, most serious cause first. */
export function diagnose({ partitions, members, lag, mode, pushStatus }: GetSubscriptionResponse): Finding[] {
  const findings: Finding[] = [];
  function add<T>(tone: Tone, label: string, noun: string, [first, ...others]: T[], explain: (item: T) => string) {
    if (!first) return;
    const more = others.length > 0 ? ` This also affects ${plural(others.length, `other ${noun}`)}.` : "";
    findings.push({ tone, label, text: explain(first) + more });
  }

  add("bad", "Unavailable", "partition", partitions.filter(isUnavailable), partitionError);
  if (pushStatus) findings.push(...diagnosePush(pushStatus));
  add(
    "bad",
    "Stalled",
    "member",
    members.filter((m) => m.stalledFor),
    (m) =>
      m.leased > 0n
        ? `Member ${m.id} holds ${plural(m.leased, "message")} and has acknowledged none for ${duration(m.stalledFor)}. Its handler may be stuck.`
        : `Member ${m.id} is connected but has not pulled for ${duration(m.stalledFor)}.`,
  );
  add(
    "warn",
    "Blocked",
    "partition",
    partitions.filter((p) => p.error && !isUnavailable(p)),
    partitionError,
  );
  add(
    "warn",
    "Waiting to retry",
    "partition",
    partitions.filter((p) => p.redeliveryIn),
    (p) =>
      `Offset ${p.cursor} of partition ${p.partition} was nacked and will be redelivered in ${duration(p.redeliveryIn)}. ` +
      (mode === Mode.SHARED
        ? "Until it is acknowledged, lag also counts the acknowledged messages after it."
        : "Later messages of the partition wait for it."),
  );
  if (members.length === 0 && lag > 0n && !pushStatus)
    findings.push({
      tone: "warn",
      label: "No members",
      text: `No consumer is connected, and the backlog is ${partitions.some(isUnavailable) ? "at least " : ""}${plural(lag, "message")}.`,
    });
  return findings;
}

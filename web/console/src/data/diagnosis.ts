import {
  DiagnosisCause,
  Mode,
  PushState,
  type Diagnosis,
  type GetSubscriptionResponse,
  type PushStatus,
} from "@tapedeck/client/api";
import { duration, plural } from "../format";
import type { Tone } from "../ui/status";
import { isUnavailable } from "./queries";

export interface Finding {
  tone: Tone;
  label: string;
  text: string;
  advice?: string;
}

/** The label of each cause, and its tone unless it is an alarm. */
const causes: Partial<Record<DiagnosisCause, [label: string, Tone]>> = {
  [DiagnosisCause.OK]: ["OK", "good"],
  [DiagnosisCause.NO_CONSUMER]: ["No consumer", "warn"],
  [DiagnosisCause.RETRYING]: ["Retrying", "warn"],
  [DiagnosisCause.STUCK]: ["Stuck", "warn"],
  [DiagnosisCause.RUNNING]: ["Running", "info"],
  [DiagnosisCause.HUNG]: ["Hung", "warn"],
  [DiagnosisCause.FAILING]: ["Failing", "warn"],
  [DiagnosisCause.BEHIND]: ["Behind", "info"],
  [DiagnosisCause.TOO_SLOW]: ["Too slow", "warn"],
  [DiagnosisCause.PAUSED]: ["Paused", "warn"],
  [DiagnosisCause.LIMIT]: ["At a limit", "warn"],
  [DiagnosisCause.DELAYED]: ["Delayed", "info"],
  [DiagnosisCause.BLOCKED]: ["Blocked", "warn"],
  [DiagnosisCause.DISCARDING]: ["Discarding", "warn"],
  [DiagnosisCause.LOST]: ["Messages lost", "bad"],
  [DiagnosisCause.REFUSED]: ["Consumer refused", "warn"],
};

export function findingOf({ cause, alarm, summary, advice }: Diagnosis): Finding {
  const [label, tone] = causes[cause] ?? ["Cause unknown", "info"];
  return { tone: alarm ? "bad" : tone, label, text: summary, advice };
}

/** Reports whether the broker has found why a subscription or group is behind. */
export function namesCause(diagnosis: Diagnosis | undefined): diagnosis is Diagnosis {
  if (!diagnosis) return false;
  return diagnosis.alarm || ![DiagnosisCause.OK, DiagnosisCause.UNSPECIFIED].includes(diagnosis.cause);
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

/**
 * Explains why a subscription does not advance. The broker's diagnosis comes first if it names a cause. The states of
 * members and partitions stand in for it otherwise, because it takes time to be sure.
 */
export function diagnose({
  diagnosis,
  partitions,
  members,
  lag,
  mode,
  pushStatus,
}: GetSubscriptionResponse): Finding[] {
  const findings: Finding[] = namesCause(diagnosis) ? [findingOf(diagnosis)] : [];
  function add<T>(tone: Tone, label: string, noun: string, [first, ...others]: T[], explain: (item: T) => string) {
    if (!first) return;
    const more = others.length > 0 ? ` This also affects ${plural(others.length, `other ${noun}`)}.` : "";
    findings.push({ tone, label, text: explain(first) + more });
  }

  if (diagnosis?.cause !== DiagnosisCause.BLOCKED)
    add("bad", "Unavailable", "partition", partitions.filter(isUnavailable), partitionError);
  if (pushStatus) findings.push(...diagnosePush(pushStatus));
  if (namesCause(diagnosis)) return findings;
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

/** Is `diagnose`, with the broker's sentence for a healthy subscription unless a finding contradicts it. */
export function describe(state: GetSubscriptionResponse): Finding[] {
  const findings = diagnose(state);
  return findings.length === 0 && state.diagnosis ? [findingOf(state.diagnosis)] : findings;
}

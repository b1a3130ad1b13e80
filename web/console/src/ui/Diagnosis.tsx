// Shows the broker's diagnosis of a subscription or a group. The console makes none of its own.

import { DiagnosisCause, type Diagnosis } from "@tapedeck/client/api";
import { Fragment } from "react";
import { escapeControls, none } from "../format";
import { Name } from "./layout";
import { Badge, Notice, type Tone } from "./status";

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

type Props = { diagnosis: Diagnosis };

function lookOf({ cause, alarm }: Diagnosis): { label: string; tone: Tone } {
  const [label, tone] = causes[cause] ?? ["Cause unknown", "info"];
  return { label, tone: alarm ? "bad" : tone };
}

export const isOk = (diagnosis: Diagnosis | undefined) => diagnosis?.cause === DiagnosisCause.OK && !diagnosis.alarm;

export function DiagnosisBadge({ diagnosis }: Props) {
  const { label, tone } = lookOf(diagnosis);
  return (
    <Badge tone={tone} title={escapeControls(diagnosis.summary)}>
      {label}
    </Badge>
  );
}

export function DiagnosisNotice({ diagnosis }: Props) {
  const { label, tone } = lookOf(diagnosis);
  return (
    <Notice tone={tone} title={label}>
      {escapeControls(diagnosis.summary)}
      <Advice text={diagnosis.advice} />
    </Notice>
  );
}

/** The broker puts commands in backquotes. */
export function Advice({ text }: { text: string }) {
  const parts = text.split("`").map((part, i) => {
    const Tag = i % 2 === 1 ? "code" : Fragment;
    return (
      <Tag key={i}>
        <Name>{part}</Name>
      </Tag>
    );
  });
  return text && <p>{parts}</p>;
}

export function DiagnosisCell({ diagnosis }: { diagnosis: Diagnosis | undefined }) {
  const text = diagnosis && escapeControls(diagnosis.summary);
  return (
    <td className="diagnosis" title={text}>
      <div className={diagnosis?.alarm ? "bad" : "plain"}>{text || none}</div>
    </td>
  );
}

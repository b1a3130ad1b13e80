import type { DeadLetterBacklog } from "@tapedeck/client/api";
import { Link } from "wouter";
import { count, plural, time } from "../format";
import { Name } from "../ui/layout";
import { Badge, Notice } from "../ui/status";

interface Props {
  backlog: DeadLetterBacklog;
}

/** The threshold of the alert TapedeckDeadLettersExpiring. */
const expiringFrom = 0.5;

export function BacklogBadges({ backlog }: Props) {
  const { waiting, lost, consumer } = backlog;
  const bound = backlog.atMost ? "At most " : "";
  return (
    <span className="row wrap">
      {waiting > 0n && <Badge tone="warn">{`${bound}${count(waiting)} waiting`}</Badge>}
      {waiting === 0n && !consumer && <Badge tone="plain">None waiting</Badge>}
      {lost > 0n && <Badge tone="bad">{`${bound}${count(lost)} lost`}</Badge>}
      {consumer && (
        <Link className="chip plain" href={`/subscriptions/${consumer}`}>
          Consumed by&nbsp;<Name>{consumer}</Name>
        </Link>
      )}
    </span>
  );
}

export function WaitingLetters({ topic, backlog }: Props & { topic: string }) {
  return (
    <Notice tone="warn" title="Dead letters waiting">
      <Link href={`/dead-letters/${topic}`}>
        <Name>{topic}</Name>
      </Link>{" "}
      holds {backlog.atMost && "at most "}
      {plural(backlog.waiting, "dead letter")} to redrive or dismiss.
    </Notice>
  );
}

export function BacklogNotices({ backlog }: Props) {
  const lost = `${backlog.atMost ? "at most " : ""}${plural(backlog.lost, "waiting dead letter")}`;
  return (
    <>
      {backlog.retentionUsed >= expiringFrom && (
        <Notice tone="warn" title="Retention will delete waiting dead letters">
          The oldest has used {Math.round(100 * backlog.retentionUsed)}% of the topic's retention. Redrive or dismiss
          it, or raise the retention.
        </Notice>
      )}
      {backlog.lost > 0n && (
        <Notice tone="warn" title={`Retention has deleted ${lost}`}>
          The latest loss was at {time(backlog.lastLossTime)}.
        </Notice>
      )}
    </>
  );
}

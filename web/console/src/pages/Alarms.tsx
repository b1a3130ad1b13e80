// Shows the broker's report of the cluster's alarms, in its order.

import type { Alarm, AlarmReport } from "@tapedeck/client/api";
import { useState } from "react";
import { Link } from "wouter";
import { count, escapeControls, plural } from "../format";
import { Advice } from "../ui/Diagnosis";
import { Card, Name } from "../ui/layout";
import { Badge, Notice } from "../ui/status";
import { groupPath } from "./Groups";

type Props = { report: AlarmReport | undefined };

const firstShown = 10;

const uncheckedOf = (report: Props["report"]) =>
  report?.unchecked ?? ["This node runs an older release, which reports no alarms."];

export function AlarmBadge({ report }: Props) {
  const isPartial = uncheckedOf(report).length > 0;
  if (!report?.total) return isPartial ? <Badge tone="plain">Unknown</Badge> : <Badge tone="good">Healthy</Badge>;
  return (
    <Badge tone={report.alarms[0]?.critical ? "bad" : "warn"}>
      {isPartial && "At least "}
      {plural(report.total, "alarm")}
    </Badge>
  );
}

export function Alarms({ report }: Props) {
  const unchecked = uncheckedOf(report);
  return (
    <>
      {unchecked.length > 0 && (
        <div className="partial">
          <Notice tone="warn" title="Not everything is known">
            {escapeControls(unchecked.join(" "))}
          </Notice>
        </div>
      )}
      {report && report.total > 0 && <AlarmList {...report} />}
    </>
  );
}

function AlarmList({ alarms, total }: AlarmReport) {
  const [showsAll, setShowsAll] = useState(false);
  const shown = showsAll ? alarms : alarms.slice(0, firstShown);
  const toggle = alarms.length > firstShown && (
    <button onClick={() => setShowsAll(!showsAll)}>{showsAll ? "Show fewer" : `Show ${count(alarms.length)}`}</button>
  );
  const note = shown.length < total ? `The ${count(shown.length)} most urgent of ${count(total)}` : "Most urgent first";
  return (
    <Card title="Alarms" note={note} actions={toggle}>
      <ol className="alarms">
        {shown.map((alarm) => (
          <li key={[alarm.kind, alarm.subscription, alarm.consumerGroup, alarm.deadLetterTopic].join()}>
            <Badge tone={alarm.critical ? "bad" : "warn"}>{alarm.title}</Badge>
            <div>
              {linksOf(alarm).map(([name, path]) => (
                <Link key={path} href={path}>
                  <Name>{name}</Name>
                </Link>
              ))}
              <p>{escapeControls(alarm.summary)}</p>
              <div className="muted">
                <Advice text={alarm.advice} />
              </div>
            </div>
          </li>
        ))}
      </ol>
    </Card>
  );
}

function linksOf({ subscription, consumerGroup, deadLetterTopic, topics }: Alarm): [name: string, path: string][] {
  if (subscription) return [[subscription, `/subscriptions/${subscription}`]];
  if (consumerGroup) return [[consumerGroup, groupPath(consumerGroup)]];
  if (deadLetterTopic) return [[deadLetterTopic, `/dead-letters/${deadLetterTopic}`]];
  return topics.map((topic) => [topic, `/topics/${topic}`]);
}

// An operator's controls of a subscription's delivery, and the state of its circuit breaker.

import { durationMs } from "@bufbuild/protobuf/wkt";
import { BreakerState, Permission, type BreakerStatus, type GetSubscriptionResponse } from "@tapedeck/client/api";
import { Pause, Play, SkipForward } from "lucide-react";
import { useState } from "react";
import { client } from "../data/session";
import { parseDuration, parseField } from "../data/units";
import { count, duration, time } from "../format";
import { Action, Field, FormDialog } from "../ui/dialog";
import { Card, Facts, Name } from "../ui/layout";
import { Badge, Notice, type Tone } from "../ui/status";
import { fullName } from "./Subscriptions";

type Props = { state: GetSubscriptionResponse };

export function DeliveryActions({ state }: Props) {
  const name = fullName(state);
  return (
    <>
      <Action label="Skip message" Icon={SkipForward} needs={[Permission.MANAGE, name]}>
        <SkipDialog state={state} />
      </Action>
      {state.pause ? (
        <Action label="Resume" Icon={Play} needs={[Permission.MANAGE, name]}>
          <ResumeDialog state={state} />
        </Action>
      ) : (
        <Action label="Pause" Icon={Pause} needs={[Permission.MANAGE, name]}>
          <PauseDialog name={name} />
        </Action>
      )}
    </>
  );
}

function parsePauseMs(text: string): number {
  const ms = durationMs({ $typeName: "google.protobuf.Duration", ...parseField("Resume after", text, parseDuration) });
  if (ms < 1 || ms > 30 * 86_400_000) throw new Error("Resume after must be longer than 0 and at most 30d.");
  return ms;
}

function PauseDialog({ name }: { name: string }) {
  const pause = async (field: (name: string) => string) => {
    const period = field("period").trim();
    await client.pause(name, { durationMs: period ? parsePauseMs(period) : undefined });
    return `Paused ${name}`;
  };
  return (
    <FormDialog title={`Pause ${name}`} submit="Pause" onSubmit={pause}>
      <p>Nothing new is delivered. Consumers can finish the messages that they hold, and failures use no attempts.</p>
      <Field label="Resume after" hint="Such as 30m or 2h; empty to pause until you resume">
        <input name="period" />
      </Field>
    </FormDialog>
  );
}

function ResumeDialog({ state }: Props) {
  const name = fullName(state);
  const resume = async () => {
    await client.resume(name);
    return `Resumed ${name}`;
  };
  return (
    <FormDialog title={`Resume ${name}`} submit="Resume" onSubmit={resume}>
      <p>Delivery has been paused since {time(state.pause?.startTime)}. This starts it again.</p>
    </FormDialog>
  );
}

function SkipDialog({ state }: Props) {
  const name = fullName(state);
  // A poll must not change the message or its fate while the user reads the dialog.
  const [{ diagnosis, deadLetterTopic, partitions }] = useState(state);
  const culprit = diagnosis?.messageIsCause ? diagnosis : undefined;
  const discard = deadLetterTopic === "";
  const [acceptsLoss, setAcceptsLoss] = useState(false);
  const skip = async (field: (name: string) => string) => {
    const message = { partition: Number(field("partition")), offset: BigInt(field("offset")) };
    await client.skip(name, message, { discard });
    return `${discard ? "Discarded" : "Skipped"} offset ${message.offset} of partition ${message.partition}`;
  };
  return (
    <FormDialog
      title={`Skip a message of ${name}`}
      submit={discard ? "Discard" : "Skip"}
      danger
      disabled={discard && !acceptsLoss}
      onSubmit={skip}
    >
      <div className="columns">
        <Field label="Partition">
          <input
            name="partition"
            type="number"
            required
            min={0}
            max={partitions.length - 1}
            defaultValue={culprit?.partition}
          />
        </Field>
        <Field label="Offset">
          <input name="offset" inputMode="numeric" pattern="\d+" required defaultValue={culprit?.offset?.toString()} />
        </Field>
      </div>
      {discard ? (
        <Notice tone="warn">
          <label className="row">
            <input type="checkbox" checked={acceptsLoss} onChange={(event) => setAcceptsLoss(event.target.checked)} />
            Discard the message without handling it. This subscription has no dead-letter topic.
          </label>
        </Notice>
      ) : (
        <p>
          This moves the message to{" "}
          <strong>
            <Name>{deadLetterTopic}</Name>
          </strong>{" "}
          now, and delivery continues with the next one.
        </p>
      )}
    </FormDialog>
  );
}

const breakerStates: Partial<Record<BreakerState, [Tone, label: string, meaning: string]>> = {
  [BreakerState.CLOSED]: ["plain", "Closed", "Failures use attempts"],
  [BreakerState.OPEN]: ["bad", "Open", "Retries are slow, and use no attempts until a message succeeds"],
};

export function BreakerCard({ state, breaker }: Props & { breaker: BreakerStatus }) {
  const [tone, label, meaning] = breakerStates[breaker.state] ?? ["plain", "Unknown", ""];
  return (
    <Card title="Circuit breaker" note={meaning}>
      <Facts
        items={{
          State: <Badge tone={tone}>{label}</Badge>,
          ...(breaker.openFor && { "Open for": duration(breaker.openFor) }),
          ...(state.deadLetterTopic && {
            "Dead-letter budget": `${count(breaker.deadLettersLeft)} until a message succeeds`,
          }),
        }}
      />
    </Card>
  );
}

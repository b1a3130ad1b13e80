import type { Duration } from "@bufbuild/protobuf/wkt";
import {
  Mode,
  Permission,
  type Cleanup,
  type GetSubscriptionResponse,
  type GetTopicResponse,
} from "@tapedeck/client/api";
import { Pencil } from "lucide-react";
import { useState, type ReactNode } from "react";
import { client } from "../data/session";
import { exactBytes, exactDuration, parseBytes, parseCount, parseDuration, parseField } from "../data/units";
import { setWarnings } from "../data/warnings";
import { Action, Field, FormDialog } from "../ui/dialog";
import { Notice } from "../ui/status";
import { policies, policyHint, policyName, policyNames, type PolicyName } from "./Compaction";
import { endpointText } from "./Push";
import {
  breakerHint,
  defaultStuckAfter,
  fullName,
  hasFilter,
  pubsubNameHint,
  shareGroupHint,
  stuckAfterHint,
} from "./Subscriptions";

/** A field of an update request, as text. */
interface Setting<T> {
  label: string;
  hint?: string;
  text: string;
  /** The values to choose from, if it is not free text. */
  options?: string[];
  /** Hides the field, and leaves it unchanged, depending on the text of the others. */
  hidden?: (texts: Record<string, string>) => boolean;
  parse: (text: string) => T;
}
type Settings = Record<string, Setting<unknown>>;
type Changes<S extends Settings> = { [K in keyof S]?: ReturnType<NonNullable<S[K]>["parse"]> };

/** An update ignores a duration of 0, and the broker reports 0 for a default that was never changed. */
function period(label: string, value: Duration | undefined, hint?: string) {
  const text = exactDuration(value);
  const parse = (text: string) => {
    const parsed = parseDuration(text);
    if (parsed.seconds === 0n && parsed.nanos === 0) throw new Error("must be longer than 0");
    return parsed;
  };
  return text === "0" ? { label, hint: "Now the default", text: "", parse } : { label, hint, text, parse };
}
const number = (label: string, value: number, hint?: string) => ({
  label,
  hint,
  text: String(value),
  parse: parseCount,
});
const text = (label: string, text: string, hint: string) => ({ label, hint, text, parse: (text: string) => text });

interface EditProps<S extends Settings> {
  name: string;
  settings: S;
  /** Names a loss that the changes cause. The user must confirm it. */
  loss?: (changes: Changes<S>) => string | false;
  /** `force` says that the user has read the node's refusal of these changes, and insists. */
  save: (changes: Changes<S>, force: boolean) => Promise<unknown>;
}

function EditAction({ name, children }: { name: string; children: ReactNode }) {
  return (
    <Action label="Edit" Icon={Pencil} needs={[Permission.MANAGE, name]}>
      {children}
    </Action>
  );
}

/** Sends only what the user changed, so that it keeps concurrent changes to other settings. */
function EditDialog<S extends Settings>({ name, settings, loss, save }: EditProps<S>) {
  const [initial] = useState(settings);
  const [edits, setEdits] = useState<Record<string, string>>({});
  const [confirmed, setConfirmed] = useState("");
  const [override, setOverride] = useState<{ edits: Record<string, string>; force: boolean }>();
  const texts = Object.fromEntries(Object.entries(initial).map(([field, { text }]) => [field, edits[field] ?? text]));
  const shown = Object.entries(initial).filter(([, { hidden }]) => !hidden?.(texts));
  const edited = shown.filter(([field, { text }]) => texts[field] !== text);
  const changes: Record<string, unknown> = {};
  let problem = "";
  for (const [field, { label, parse }] of edited) {
    try {
      changes[field] = parseField(label, texts[field]!, parse);
    } catch (error) {
      problem ||= (error as Error).message;
    }
  }
  const warning = loss?.(changes as Changes<S>) || "";
  const isRefused = override?.edits === edits;
  return (
    <FormDialog
      title={`Edit ${name}`}
      submit="Save"
      danger={warning !== ""}
      disabled={edited.length === 0 || (!!warning && warning !== confirmed)}
      onSubmit={async () => {
        if (problem) throw new Error(problem);
        try {
          await save(changes as Changes<S>, isRefused && override.force);
        } catch (error) {
          if (String(error).includes("pass force")) setOverride({ edits, force: false });
          throw error;
        }
        return `Updated ${name}`;
      }}
    >
      <div className="columns wide">
        {shown.map(([field, { label, hint, options }]) => {
          const control = {
            value: texts[field],
            onChange: ({ target }: { target: { value: string } }) => setEdits({ ...edits, [field]: target.value }),
          };
          return (
            <Field key={field} label={label} hint={hint}>
              {options ? (
                <select {...control}>
                  {options.map((option) => (
                    <option key={option}>{option}</option>
                  ))}
                </select>
              ) : (
                <input {...control} />
              )}
            </Field>
          );
        })}
      </div>
      {warning && (
        <Notice tone="warn">
          <label className="row">
            <input
              type="checkbox"
              checked={warning === confirmed}
              onChange={(event) => setConfirmed(event.target.checked ? warning : "")}
            />
            {warning}
          </label>
        </Notice>
      )}
      {isRefused && (
        <Notice tone="warn">
          <label className="row">
            <input
              type="checkbox"
              checked={override.force}
              onChange={(event) => setOverride({ edits, force: event.target.checked })}
            />
            Force the change, although it can reorder or delete messages.
          </label>
        </Notice>
      )}
    </FormDialog>
  );
}

/** The durations of a topic's cleanup settings, for a new topic or an existing one. */
export function compactionSettings(cleanup?: Cleanup) {
  const lag = (label: string, value: Duration | undefined, hint: string) => ({
    label,
    hint,
    text: exactDuration(value),
    parse: parseDuration,
  });
  return {
    tombstoneRetention: {
      ...period("Tombstone retention", cleanup?.tombstoneRetention),
      hint: cleanup ? "Time for readers to see a deletion" : "Such as 12h; empty for the default",
    },
    minCompactionLag: lag("Minimum compaction lag", cleanup?.minCompactionLag, "Younger messages are not compacted"),
    maxCompactionLag: lag("Maximum compaction lag", cleanup?.maxCompactionLag, "At least 1s; 0 is no limit"),
  };
}

export function EditTopic({ topic }: { topic: GetTopicResponse }) {
  const { tombstoneRetention, minCompactionLag, maxCompactionLag } = compactionSettings(topic.cleanup);
  // Stored settings stay editable under any policy, because the broker warns about unused ones.
  const hidden = ({ policy }: Record<string, string>) => policy === "delete" && !topic.cleanup;
  const settings = {
    retentionTime: period("Retention time", topic.retentionTime, "Such as 7d, 1h30m or forever"),
    retentionBytes: {
      label: "Retention size per partition",
      hint: "Such as 10GiB; 0 is unlimited",
      text: exactBytes(topic.retentionBytes),
      parse: parseBytes,
    },
    ...(topic.tiering && { localRetentionTime: period("Local retention", topic.tiering.localRetentionTime) }),
    maxMessageBytes: {
      label: "Maximum message size",
      text: exactBytes(BigInt(topic.maxMessageBytes)),
      parse: (text: string) => parseCount(String(parseBytes(text))),
    },
    ...(topic.acceptsIds && { idWindow: period("Message ID window", topic.idWindow, "From 1s to 1d") }),
    partitions: number("Partitions", topic.partitions.length, "Can only increase"),
    replicas: number("Replicas", topic.replicas, "1, 3 or 5"),
    policy: {
      label: "Cleanup policy",
      hint: policyHint,
      text: policyName(topic),
      options: policyNames,
      parse: (name: string) => name as PolicyName,
    },
    tombstoneRetention: { ...tombstoneRetention, hidden },
    minCompactionLag: { ...minCompactionLag, hidden },
    maxCompactionLag: { ...maxCompactionLag, hidden },
  } as const;
  return (
    <EditAction name={topic.name}>
      <EditDialog
        name={topic.name}
        settings={settings}
        loss={({ partitions, replicas, ...changes }) =>
          [
            ...cleanupLosses(topic, changes),
            (partitions ?? 0) > topic.partitions.length &&
              "Change which partition each key maps to. Kafka consumers with auto.offset.reset=latest skip the first records of the new partitions.",
            (replicas ?? Infinity) < topic.replicas && "Survive fewer node failures.",
          ]
            .filter(Boolean)
            .join(" ")
        }
        save={({ policy, tombstoneRetention, minCompactionLag, maxCompactionLag, ...changes }, force) => {
          const cleanup = {
            policy: policy && policies[policy],
            tombstoneRetention,
            minCompactionLag,
            maxCompactionLag,
          };
          const changed = Object.values(cleanup).some(Boolean);
          return client.admin.updateTopic({
            topic: topic.name,
            ...changes,
            cleanup: changed ? cleanup : undefined,
            force,
          });
        }}
      />
    </EditAction>
  );
}

/** Names the messages that a change of the cleanup policy or the retention deletes. */
function cleanupLosses(
  topic: GetTopicResponse,
  changes: { policy?: PolicyName; retentionTime?: { seconds: bigint; nanos: number }; retentionBytes?: bigint },
): string[] {
  const before = policyName(topic);
  const { policy = before, retentionTime = topic.retentionTime, retentionBytes = topic.retentionBytes } = changes;
  const losses = [];
  if (before === "delete" && policy !== "delete")
    losses.push("Delete all but the latest message of each key, and refuse messages without a key.");
  if (policy === "compact") return losses;
  if (before === "compact") {
    const time = exactDuration(retentionTime);
    const limits = [
      time !== "forever" && `older than ${time}`,
      retentionBytes > 0n && `beyond ${exactBytes(retentionBytes)} per partition`,
    ].filter(Boolean);
    if (limits.length > 0) losses.push(`Delete the messages ${limits.join(" or ")}, even the latest of a key.`);
  } else if (
    (retentionTime?.seconds ?? 0n) < (topic.retentionTime?.seconds ?? 0n) ||
    (retentionBytes > 0n && (topic.retentionBytes === 0n || retentionBytes < topic.retentionBytes))
  ) {
    losses.push("Delete the messages that exceed the new retention.");
  }
  return losses;
}

export function EditSubscription({ state }: { state: GetSubscriptionResponse }) {
  const name = fullName(state);
  const settings = {
    ackDeadline: period("Ack deadline", state.ackDeadline, "Such as 30s or 2m"),
    sessionTimeout: period("Session timeout", state.sessionTimeout),
    minBackoff: period("Minimum backoff", state.minBackoff),
    maxBackoff: period("Maximum backoff", state.maxBackoff),
    maxDeliveryAttempts: number("Maximum attempts", state.maxDeliveryAttempts, "0 also removes the dead-letter topic"),
    deadLetterTopic: text("Dead-letter topic", state.deadLetterTopic, "Needs maximum attempts"),
    circuitBreaker: {
      label: "Circuit breaker",
      hint: breakerHint,
      text: state.circuitBreaker ? "on" : "off",
      options: ["off", "on"],
      parse: (text: string) => text === "on",
    },
    stuckAfter: period("Stuck after", state.stuckAfter ?? defaultStuckAfter, stuckAfterHint),
    maxBacklogWait: {
      label: "Maximum backlog wait",
      hint: "0 removes the setting",
      text: exactDuration(state.maxBacklogWait),
      parse: parseDuration,
    },
    maxInFlight: number("In-flight limit", state.maxInFlight, "0 is unlimited"),
    maxInFlightPerMember: number("In-flight limit per member", state.maxInFlightPerMember, "0 is the default"),
    filter: { ...text("Filter", state.filter, "Empty for all messages"), parse: (filter: string) => filter || "true" },
    expireWhenUnusedIn: {
      label: "Expires when unused for",
      hint: "0 is never",
      text: exactDuration(state.expireWhenUnusedIn),
      parse: parseDuration,
    },
    ...(state.mode === Mode.SHARED && {
      pubsubName: text("Pub/Sub subscription", state.alias, pubsubNameHint),
      declaredShareGroup: text("Kafka share group", state.declaredShareGroup, shareGroupHint),
      pushUrl: {
        label: "Push URL",
        hint: "Empty for a pull subscription",
        text: state.push ? endpointText(state.push) : "",
        parse: (url: string) => {
          if (url.includes("…")) throw new Error("has hidden parts; enter the whole URL");
          return url;
        },
      },
    }),
  };
  return (
    <EditAction name={name}>
      <EditDialog
        name={name}
        settings={settings}
        loss={(changes) =>
          [
            hasFilter(changes) && "Skip the messages that the new filter excludes.",
            state.pubsubName && changes.pubsubName !== undefined && `End the Pub/Sub clients of ${state.pubsubName}.`,
            state.declaredShareGroup &&
              changes.declaredShareGroup !== undefined &&
              "Take the subscription from its share group, which can then skip the backlog.",
          ]
            .filter(Boolean)
            .join(" ")
        }
        save={async ({ pushUrl: url, ...changes }) => {
          const push = url === undefined ? url : { url };
          const { warnings } = await client.admin.updateSubscription({ subscription: name, ...changes, push });
          setWarnings(name, warnings);
        }}
      />
    </EditAction>
  );
}

import type { GetTopicResponse } from "@tapedeck/client/api";
import { publishOne } from "../data/messages";
import { client } from "../data/session";
import { parseDuration } from "../data/units";
import { Field, FormDialog } from "../ui/dialog";

function parseAttributes(text: string): Record<string, string> {
  const attributes = new Map<string, string>();
  for (const line of text.split("\n").filter((line) => line.trim())) {
    const at = line.indexOf("=");
    const name = line.slice(0, at).trim();
    if (at < 0 || !name) throw new Error(`The attribute "${line}" must have the form name=value.`);
    if (attributes.has(name)) throw new Error(`The attribute "${name}" appears twice.`);
    attributes.set(name, line.slice(at + 1).trim());
  }
  return Object.fromEntries(attributes);
}

function parsePayload(text: string, format: string): string | Uint8Array {
  try {
    if (format === "JSON") JSON.parse(text);
    return format === "Base64" ? Uint8Array.from(atob(text), (char) => char.charCodeAt(0)) : text;
  } catch (cause) {
    throw new Error(`The payload is not valid ${format}. ${cause instanceof SyntaxError ? cause.message : ""}`, {
      cause,
    });
  }
}

function parseDelayMs(text: string): number {
  try {
    const { seconds, nanos } = parseDuration(text);
    if (seconds > 366n * 86_400n) throw new Error("must be at most 366d");
    return Number(seconds) * 1000 + Math.ceil(nanos / 1e6);
  } catch (cause) {
    throw new Error(`The delay ${(cause as Error).message}.`, { cause });
  }
}

export function Publish({ topic }: { topic: GetTopicResponse }) {
  const publish = async (field: (name: string) => string) => {
    const message = {
      key: field("key"),
      partition: field("partition") ? Number(field("partition")) : undefined,
      payload: parsePayload(field("payload"), field("format")),
      attributes: parseAttributes(field("pairs")),
    };
    if (field("delay").trim()) {
      const [id] = await client.schedule(topic.name, { ...message, delayMs: parseDelayMs(field("delay").trim()) });
      return `Scheduled with the ID ${id}`;
    }
    const { partition, offset } = await publishOne(topic.name, message);
    return `Published to partition ${partition} at offset ${offset}`;
  };
  return (
    <FormDialog title={`Publish to ${topic.name}`} submit="Publish" onSubmit={publish}>
      <div className="columns">
        <Field label="Key">
          <input name="key" placeholder="None" />
        </Field>
        <Field label="Partition">
          <input name="partition" type="number" min={0} max={topic.partitions.length - 1} placeholder="Automatic" />
        </Field>
        <Field label="Format">
          <select name="format">
            {["Text", "JSON", "Base64"].map((format) => (
              <option key={format}>{format}</option>
            ))}
          </select>
        </Field>
      </div>
      <Field label="Payload">
        <textarea name="payload" rows={8} />
      </Field>
      <Field label="Attributes" hint="One name=value per line. Spaces around both are left out.">
        <textarea name="pairs" rows={2} />
      </Field>
      <Field label="Delay" hint="Schedules the message, for example 90s or 7d.">
        <input name="delay" placeholder="None" />
      </Field>
    </FormDialog>
  );
}

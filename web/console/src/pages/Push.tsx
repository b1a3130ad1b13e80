import { PushFormat, PushState, type PushSettings, type PushStatus } from "@tapedeck/client/api";
import { none, time } from "../format";
import { Card, Facts, Name } from "../ui/layout";

/** Omits the user and the query, which often hold credentials. */
export function endpointText({ url }: PushSettings): string {
  return url.replace(/\/\/[^/?]*@/, "//…@").replace(/\?.*/, "?…");
}

const formats: Partial<Record<PushFormat, string>> = {
  [PushFormat.JSON]: "JSON",
  [PushFormat.RAW]: "Payload only",
  [PushFormat.PUBSUB]: "Pub/Sub envelope",
  [PushFormat.PUBSUB_METADATA]: "Payload with Pub/Sub headers",
};

const states: Partial<Record<PushState, string>> = {
  [PushState.ACTIVE]: "Active",
  [PushState.FAILING]: "Failing",
  [PushState.PAUSED]: "Paused until the endpoint recovers",
  [PushState.BLOCKED]: "Blocked",
};

export function PushCard({ push, status }: { push: PushSettings; status?: PushStatus }) {
  return (
    <Card title="Push">
      <Facts
        items={{
          Endpoint: (
            <code>
              <Name>{endpointText(push)}</Name>
            </code>
          ),
          Format: `${formats[push.format] ?? "Unknown"}, ${push.signed ? "signed" : "unsigned"}`,
          ...(push.contentType && { "Content type": push.contentType }),
          State:
            (states[status?.state ?? PushState.UNSPECIFIED] ?? "Unknown") +
            (status?.reason ? `: ${status.reason}` : ""),
          ...(status?.warnings.length && { Warnings: status.warnings.join("; ") }),
          Principal: push.principal || none,
          Node: status?.node || none,
          "Requests in flight": `${status?.inFlight ?? 0} of ${push.concurrency}`,
          "Last success": status?.lastSuccessTime ? time(status.lastSuccessTime) : "None",
          "Last error": status?.lastError ? `${time(status.lastErrorTime)}: ${status.lastError}` : "None",
        }}
      />
    </Card>
  );
}

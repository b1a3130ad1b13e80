import { Code, TapedeckError } from "@tapedeck/client";
import { Permission } from "@tapedeck/client/api";
import { CircleCheck, Inbox, Info, Lock, SearchX, TriangleAlert, type LucideIcon } from "lucide-react";
import { createContext, use, useEffect, useState, type ComponentProps, type ReactNode } from "react";
import { hasCode, usePermission } from "../data/session";
import { time } from "../format";

export type Tone = "good" | "warn" | "bad" | "info" | "plain";

const StaleSince = createContext<Date | undefined>(undefined);

/** Returns when the data around a component was last known to be true, or undefined if it is current. */
export const useStaleSince = () => use(StaleSince);

function UnknownSince({ since }: { since: Date }) {
  return (
    <span className="badge plain" title={`Since ${time(since)}`}>
      Unknown
    </span>
  );
}

/** Good news becomes "Unknown" when its data is stale. */
export function Badge({ tone, title, children }: { tone: Tone; title?: string; children: ReactNode }) {
  const staleSince = useStaleSince();
  if (tone === "good" && staleSince) return <UnknownSince since={staleSince} />;
  return (
    <span className={`badge ${tone}`} title={title}>
      {children}
    </span>
  );
}

/** Good news disappears when its data is stale. */
export function Notice({ tone, title, children }: { tone: Tone; title?: string; children: ReactNode }) {
  const staleSince = useStaleSince();
  if (tone === "good" && staleSince) return null;
  return (
    <div className={`notice ${tone}`} role={tone === "bad" ? "alert" : "note"}>
      {tone === "good" ? <CircleCheck /> : tone === "info" ? <Info /> : <TriangleAlert />}
      <div>
        {title && <strong>{title}. </strong>}
        {children}
      </div>
    </div>
  );
}

export function Empty({ title, Icon = Inbox, children }: { title: string; Icon?: LucideIcon; children?: ReactNode }) {
  return (
    <div className="empty">
      <Icon />
      <h3>{title}</h3>
      {children}
    </div>
  );
}

/** The empty state of a list that the broker filters by permission. */
export function EmptyList({ items, ...props }: { items: string } & ComponentProps<typeof Empty>) {
  const seesAll = usePermission(Permission.MONITOR);
  if (seesAll) return <Empty {...props} />;
  return (
    <Empty title={`No visible ${items}`} Icon={Lock}>
      <p>There are none, or you do not have permission to see them.</p>
    </Empty>
  );
}

interface Query<T> {
  data: T | undefined;
  error: Error | null;
  refetch: () => unknown;
  /** In milliseconds since 1970. */
  dataUpdatedAt: number;
  /** A poll should have replaced the data by now. */
  isOverdue?: boolean;
}

function staleSinceOf({ error, isOverdue, dataUpdatedAt }: Query<unknown>): Date | undefined {
  return error || isOverdue ? new Date(dataUpdatedAt) : undefined;
}

/** Returns the data of a query, unless its subject was deleted or is no longer accessible. */
export function current<T>({ data, error }: Query<T>): T | undefined {
  return hasCode(error, Code.NotFound, Code.PermissionDenied) ? undefined : data;
}

/** The status beside a page's title. */
export function PageStatus<T>({ query, children }: { query: Query<T>; children: (data: T) => ReactNode }) {
  const data = current(query);
  if (data === undefined) return null;
  const staleSince = staleSinceOf(query);
  return staleSince ? <UnknownSince since={staleSince} /> : children(data);
}

/** Shows a query's loading and error states. After a failed refresh, it keeps the old data under a warning. */
export function Loaded<T>({ query, children }: { query: Query<T>; children: (data: T) => ReactNode }) {
  // A query without data clears its error at each poll, which would make the page flicker.
  const [lastError, setLastError] = useState<Error | null>(null);
  const outerStaleSince = useStaleSince();
  const data = current(query);
  const error = query.error ?? (data === undefined ? lastError : null);
  if (error !== lastError) setLastError(error);

  if (error instanceof TapedeckError && error.reason === "WRONG_CLUSTER") {
    return (
      <div className="card" role="alert">
        <Empty title="This address now belongs to another cluster" Icon={TriangleAlert}>
          <button onClick={() => location.reload()}>Reload</button>
        </Empty>
      </div>
    );
  }
  if (data !== undefined) {
    const staleSince = staleSinceOf(query);
    return (
      <StaleSince value={staleSince ?? outerStaleSince}>
        {staleSince && (
          <div className="stale">
            <Notice tone="bad" title="This data is out of date">
              The state is unknown since {time(staleSince)}.{" "}
              {error ? `The last refresh failed: ${error.message}` : "The next refresh has not finished."}
            </Notice>
          </div>
        )}
        {children(data)}
      </StaleSince>
    );
  }
  if (!error) return <div className="loading" role="progressbar" aria-label="Loading" />;
  const [title, Icon] = hasCode(error, Code.NotFound)
    ? ["Not found", SearchX]
    : hasCode(error, Code.PermissionDenied)
      ? ["Permission denied", Lock]
      : ["Could not load this data", TriangleAlert];
  const retry = () => {
    setLastError(null);
    query.refetch();
  };
  return (
    <div className="card" role="alert">
      <Empty title={title} Icon={Icon}>
        <p>{error.message}</p>
        <button onClick={retry}>Try again</button>
      </Empty>
    </div>
  );
}

/** The state of a table row whose details are loading or have failed to load. */
export function Unknown({ error }: { error: Error | null }) {
  return error ? (
    <Badge tone="plain" title={error.message}>
      Unknown
    </Badge>
  ) : (
    <span className="muted">…</span>
  );
}

let showToast: ((toast: { text: string }) => void) | undefined;

export function toast(text: string): void {
  showToast?.({ text });
}

export function Toast() {
  const [shown, setShown] = useState<{ text: string }>();
  useEffect(() => {
    showToast = setShown;
    const timer = setTimeout(() => setShown(undefined), 6000);
    return () => clearTimeout(timer);
  }, [shown]);
  return (
    <div role="status" className="toast">
      {shown && (
        <div>
          <CircleCheck /> {shown.text}
        </div>
      )}
    </div>
  );
}

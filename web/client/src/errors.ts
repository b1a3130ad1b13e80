import { Code, ConnectError } from "@connectrpc/connect";
import { BadRequestSchema, ErrorInfoSchema, RetryInfoSchema } from "./gen/google/rpc/error_details_pb.js";
import type { Status } from "./gen/google/rpc/status_pb.js";
import { durationMs } from "@bufbuild/protobuf/wkt";

// docs/reference/errors.md states the retry policy. internal/testkit/linkcases tests it here and in the Go client.

/** The request had no effect, and a retry may succeed. */
const transientReasons = new Set([
  "THROTTLED",
  "DISK_FULL",
  "NO_LEADER",
  "NOT_LEADER",
  "STALE_MAP",
  "RESTORING",
  "NOT_SENT",
]);

/** The request had no effect, and a retry would fail in the same way. */
const permanentCodes = new Set([
  Code.InvalidArgument,
  Code.NotFound,
  Code.AlreadyExists,
  Code.PermissionDenied,
  Code.FailedPrecondition,
  Code.OutOfRange,
  Code.Unimplemented,
  Code.Unauthenticated,
  Code.DataLoss,
]);

type Details = Partial<
  Pick<TapedeckError, "reason" | "metadata" | "field" | "retryAfterMs" | "outcomeUnknown" | "cause">
>;

/** A failed call. Programs should test `code` and `reason`, because messages can change. */
export class TapedeckError extends Error {
  override readonly name = "TapedeckError";
  /** A machine-readable cause such as `FENCED`, or the empty string. */
  readonly reason: string;
  /** Values that belong to the reason, such as `start` and `end` for `OFFSET_TOO_OLD`. */
  readonly metadata: Record<string, string>;
  /** The invalid request field, or the empty string. */
  readonly field: string;
  readonly retryAfterMs: number;
  /** True if the request may have taken effect despite the error. */
  readonly outcomeUnknown: boolean;

  constructor(
    readonly code: Code,
    message: string,
    details: Details = {},
  ) {
    super(message, { cause: details.cause });
    this.reason = details.reason ?? "";
    this.metadata = details.metadata ?? {};
    this.field = details.field ?? "";
    this.retryAfterMs = details.retryAfterMs ?? 0;
    this.outcomeUnknown =
      details.outcomeUnknown ??
      (!transientReasons.has(this.reason) && !permanentCodes.has(code) && code !== Code.ResourceExhausted);
  }

  /** True if the same request may succeed later. */
  get retryable(): boolean {
    return transientReasons.has(this.reason) || !permanentCodes.has(this.code);
  }

  static from(cause: unknown): TapedeckError {
    if (cause instanceof TapedeckError) return cause;
    const error = ConnectError.from(cause);
    const info = error.findDetails(ErrorInfoSchema)[0];
    const delay = error.findDetails(RetryInfoSchema)[0]?.retryDelay;
    return new TapedeckError(error.code, error.rawMessage, {
      reason: info?.reason,
      metadata: info?.metadata,
      field: error.findDetails(BadRequestSchema)[0]?.fieldViolations[0]?.field,
      retryAfterMs: delay && durationMs(delay),
      cause,
    });
  }

  /** Converts the `error` field of a result or partition in a response. */
  static fromStatus(status: Status): TapedeckError {
    const error = new ConnectError(status.message, status.code);
    error.details = status.details.map(({ typeUrl, value }) => ({ type: typeUrl.replace(/.*\//, ""), value }));
    return TapedeckError.from(error);
  }
}

/** Reports whether an error names a limit that waiting is unlikely to lift. Overload has a reason or a retry delay. */
export function isFixedLimit({ code, reason, retryAfterMs }: TapedeckError): boolean {
  return code === Code.ResourceExhausted && !reason && retryAfterMs === 0;
}

/** Restates the error of one request for the whole call, whose outcome can differ. */
export function withOutcome(error: TapedeckError, outcomeUnknown: boolean, cause = error.cause): TapedeckError {
  return new TapedeckError(error.code, error.message, { ...error, cause, outcomeUnknown });
}

export function invalid(field: string, problem: string): TapedeckError {
  const separator = /^(is|has|must|cannot|needs|requires) /.test(problem) ? " " : ": ";
  return new TapedeckError(Code.InvalidArgument, field + separator + problem, { field });
}

export function canceled(signal: AbortSignal | undefined, outcomeUnknown: boolean): TapedeckError {
  return new TapedeckError(Code.Canceled, "the call was canceled", { outcomeUnknown, cause: signal?.reason });
}

/** The error of a request that was canceled or timed out while it waited for something else. */
export function notSent(signal: AbortSignal | undefined, message: string): TapedeckError {
  if (signal?.aborted) return canceled(signal, false);
  return new TapedeckError(Code.DeadlineExceeded, message, { reason: "NOT_SENT" });
}

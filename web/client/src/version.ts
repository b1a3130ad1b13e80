import type { DescMethod } from "@bufbuild/protobuf";
import { Code, createClient, type CallOptions, type Transport } from "@connectrpc/connect";
import { AdminService, GroupService, RedriveService, ScheduleService } from "./api.js";
import { TapedeckError } from "./errors.js";

/** The features of cluster version 3, by the services and the request fields that older releases lack. */
const newServices = new Map<string, string>([
  [GroupService.typeName, "managing consumer groups"],
  [RedriveService.typeName, "redrive"],
  [ScheduleService.typeName, "scheduling messages"],
]);
const newFields = new Map([
  ["cleanup", "compaction"],
  ["push", "push"],
]);

/** Recognizes the response of an older release to a procedure that it does not serve. */
export function lacksProcedure({ code, message }: TapedeckError): boolean {
  return (
    code === Code.Unimplemented || (code === Code.NotFound && /^(nothing is served at|no route for) \//.test(message))
  );
}

function needsVersion3(feature: string, cause: unknown): TapedeckError {
  const advice = "install this release on every node, then run: tapedeck cluster upgrade";
  const message = `${feature} needs cluster version 3, but the node runs an older release; ${advice}`;
  return new TapedeckError(Code.Unimplemented, message, { cause });
}

/** Explains the error of a node whose release lacks the method's service. */
export function explainMissingService(method: DescMethod, error: TapedeckError): TapedeckError {
  const feature = newServices.get(method.parent.typeName);
  return feature && lacksProcedure(error) ? needsVersion3(feature, error) : error;
}

/** Names the feature for which the request has a field that an older release ignores. */
export function ignorableFeature(method: DescMethod, request: object): string | undefined {
  for (const [field, feature] of newFields)
    if (field in method.input.field && (request as Record<string, unknown>)[field]) return feature;
  return undefined;
}

/**
 * Fails at a node of an older release, which is recognized by a service that it lacks. It also fails, with a
 * retryable error, if the node does not respond.
 */
export async function requireVersion3(
  feature: string,
  node: Transport,
  call: CallOptions,
  toError: (cause: unknown) => TapedeckError,
): Promise<void> {
  try {
    await createClient(GroupService, node).getGroup({}, call);
  } catch (cause) {
    const error = toError(cause);
    if (lacksProcedure(error)) throw needsVersion3(feature, error);
    if (error.retryable) throw new TapedeckError(error.code, error.message, { ...error, cause, outcomeUnknown: false });
  }
}

/** Reports whether a request starts or seeks at an event time, which an older release would not recognize. */
export function usesEventTime(request: object): boolean {
  const { start, target } = request as Record<string, { case?: string } | undefined>;
  return (start ?? target)?.case === "eventTime";
}

/** Like requireVersion3. A release with event times is recognized by how it refuses both kinds of time at once. */
export async function requireEventTime(
  node: Transport,
  call: CallOptions,
  toError: (cause: unknown) => TapedeckError,
): Promise<void> {
  try {
    await createClient(AdminService, node).getTopic({ time: {}, eventTime: {} }, call);
  } catch (cause) {
    const error = toError(cause);
    if (error.field === "event_time") return;
    if (error.code !== Code.InvalidArgument && error.code !== Code.PermissionDenied)
      throw new TapedeckError(error.code, error.message, { ...error, cause, outcomeUnknown: false });
    const message = "the node runs an older release, which cannot look up event times; upgrade it";
    throw new TapedeckError(Code.Unimplemented, message, { cause });
  }
}

// Finds the unknown fields that JavaScript callers can pass. A near miss of a real field fails a call that changes
// something, because the change would lack that setting. Other fields get a warning, since programs may pass them.

import { invalid } from "./errors.js";

/** What the command line and other brokers call a field, by `normalize`. The first field that exists is meant. */
const synonyms: [names: RegExp, ...fields: string[]][] = [
  [/^(max)?(attempts|retries|deliver|deliveries|redeliveries|receivecount)$/, "maxDeliveryAttempts"],
  [/^(dlq|dlt|deadletters?)(topic|queue|policy)?$/, "deadLetterTopic"],
  [/^(ackwait|acktimeout|visibilitytimeout)$/, "ackDeadline"],
  [/^(backoff|retrydelay|retrypolicy|minimumbackoff)$/, "minBackoff"],
  [/^maximumbackoff$/, "maxBackoff"],
  [/^(maxackpending|maxoutstandingmessages)$/, "maxInFlight"],
  [/^(expires?|expiry|expirationpolicy|expirewhenunused)$/, "expireWhenUnusedIn"],
  [/^(keyorder(ing)?|orderbykey|enablemessageordering)$/, "keyOrdered"],
  [/^shared$/, "mode"],
  [/^(from|startat|startfrom)$/, "start"],
  [/^breaker$/, "circuitBreaker"],
  [/^push(url|endpoint|config|format|secret|concurrency)$/, "push"],
  [/^(push)?endpoint$/, "url"],
  [/^secret$/, "signingSecret"],
  [/^(retention|maxage|messageretentionduration)$/, "retentionTime"],
  [/^retentionsize$/, "retentionBytes"],
  [/^localretention$/, "localRetentionTime"],
  [/^maxmessagesize$/, "maxMessageBytes"],
  [/^(dedup(e|lication)?|duplicate)window$/, "idWindow"],
  [/^(numpartitions|partitioncount)$/, "partitions"],
  [/^(replication(factor)?|numreplicas)$/, "replicas"],
  [/^(compact(ed|ion)?|cleanuppolicy)$/, "cleanup", "policy"],
  [/^(for|until)$/, "duration", "durationMs"],
  [/^(ttl|expires?(in|at)?|expiry|lifetime)$/, "ttl"],
  [/^(to|totopic|target|destination)$/, "to", "toTopic"],
  [/^onlyfailed(subscription)?$/, "onlyFailed", "onlyFailedSubscription"],
  [/^(partition|offset|position|message)s?$/, "message"],
  [/^(ordering|partition)key$/, "key"],
  [/^(headers|messageattributes)$/, "attributes"],
  [/^(last|form|start)$/, "from"],
  [/^abortsignal$/, "signal"],
];

const maxWarned = 1000;
/** The fields that have had their warning, each with its owner. */
const warned = new Set<string>();

export interface Shape {
  /** Names the request or the method in messages. */
  owner: string;
  fields: readonly string[];
  /** Maps the cases of a oneof to the field that holds them. */
  cases?: ReadonlyMap<string, string>;
  /** A near miss stores nothing wrong, so it only gets a warning. */
  warnsOnly?: boolean;
}

export function checkFields(value: object, shape: Shape): void {
  const given = value as Record<string, unknown>;
  const unknown = Object.keys(given).filter(
    // Generated messages have $typeName and $unknown.
    (name) => !shape.fields.includes(name) && !name.startsWith("$") && given[name] !== undefined,
  );
  if (!shape.warnsOnly) for (const name of unknown) refuseNearMiss(name, given, shape);

  const unreported = unknown.filter((name) => !warned.has(`${shape.owner}.${name}`));
  if (unreported.length === 0 || warned.size >= maxWarned) return;
  for (const name of unreported) warned.add(`${shape.owner}.${name}`);
  const described = unreported.map((name) => {
    const meant = meantField(name, shape);
    return meant && given[meant] === undefined ? `${name} (use ${meant})` : name;
  });
  console.warn(`tapedeck: ${shape.owner} ignores unknown fields: ${described.join(", ")}`);
}

function refuseNearMiss(name: string, given: Record<string, unknown>, shape: Shape): void {
  const meant = meantField(name, shape);
  // A program that also sets the real field loses nothing.
  if (meant && given[meant] === undefined) {
    const form = shape.cases?.has(name) ? `${meant}: { case: "${name}", value }` : meant;
    throw invalid(name, `is not a field of ${shape.owner}; use ${form}`);
  }
  const asksForDryRun = !meant && normalize(name) === "dryrun" && given[name];
  if (asksForDryRun) throw invalid(name, `is not a field of ${shape.owner}, which always takes effect`);
}

function meantField(name: string, { fields, cases }: Shape): string | undefined {
  const plain = normalize(name);
  const bySynonym = synonyms.flatMap(([names, ...meant]) => (names.test(plain) ? meant : []));
  const allowedTypos = plain.length >= 10 ? 2 : Number(plain.length >= 5);
  return (
    cases?.get(name) ??
    fields.find((field) => normalize(field) === plain) ??
    bySynonym.find((field) => fields.includes(field)) ??
    fields.find((field) => isWithinEdits(normalize(field), plain, allowedTypos))
  );
}

/** Removes the case, the separators and a unit of time. */
function normalize(name: string): string {
  return name
    .replace(/(Ms|Millis|Secs?|Seconds|Minutes|Hours|Days|[_.-](ms|seconds))$/, "")
    .replace(/[_.-]/g, "")
    .toLowerCase();
}

/** An edit adds, removes or replaces a letter, or swaps two neighbors. */
function isWithinEdits(a: string, b: string, edits: number): boolean {
  if (a === b) return true;
  if (edits === 0) return false;
  let same = 0;
  while (a[same] === b[same]) same++;
  const restMatches = (skipA: number, skipB: number) =>
    isWithinEdits(a.slice(same + skipA), b.slice(same + skipB), edits - 1);
  const isSwap = a[same] === b[same + 1] && a[same + 1] === b[same];
  return restMatches(1, 0) || restMatches(0, 1) || restMatches(1, 1) || (isSwap && restMatches(2, 2));
}

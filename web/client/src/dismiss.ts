import { options, position, signal } from "./check.js";
import type { Connection } from "./connection.js";
import { invalid } from "./errors.js";
import { selectLetters } from "./redrive.js";

export interface DismissOptions {
  /** Dismisses only this message, instead of all that wait now. */
  message?: { partition: number; offset: bigint };
  signal?: AbortSignal;
}

const dismissOptions = options<DismissOptions>("dismissDeadLetters", { message: position, signal });

export async function dismiss(connection: Connection, topic: string, given?: DismissOptions): Promise<number> {
  const selection = dismissOptions(given);
  // A search that found no letter must not dismiss all of them.
  if (given && "message" in given && !given.message) {
    throw invalid("message", "is undefined; leave it out to dismiss all dead letters");
  }
  let dismissed = 0;
  for (const part of await selectLetters(connection, topic, selection)) {
    for (let more = true; more;) {
      const response = await connection.retry(
        (call) => connection.deadLettersOnce.dismissDeadLetters({ ...part, topic }, call),
        { signal: selection.signal, idempotent: true },
      );
      dismissed += response.dismissed;
      more = response.remaining > 0n;
    }
  }
  return dismissed;
}

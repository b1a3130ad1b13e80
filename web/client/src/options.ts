// The fields of the objects that the client's methods take. The compiler keeps each list complete.

import type { BatchOptions } from "./batching.js";
import type { ClientOptions } from "./connection.js";
import { invalid } from "./errors.js";
import { checkFields, type Shape } from "./fields.js";
import type { ProducerOptions } from "./producer.js";
import type { SubscriberOptions } from "./subscriber.js";
import type { TailOptions } from "./tail.js";

/** Describes settings of the program itself. A mistake in them stores nothing, so it does not stop the program. */
function settings<T>(owner: string, fields: Record<keyof T, true>): Shape {
  return { owner, fields: Object.keys(fields), warnsOnly: true };
}

export const clientOptions = settings<ClientOptions>("Client", {
  servers: true,
  token: true,
  allowPlaintextToken: true,
  clusterId: true,
  rack: true,
  timeoutMs: true,
  attemptTimeoutMs: true,
  waitForReady: true,
  interceptors: true,
  fetch: true,
});

export const producerOptions = settings<ProducerOptions>("producer", {
  name: true,
  lingerMs: true,
  maxBatchMessages: true,
  maxBatchBytes: true,
  maxPendingMessages: true,
  maxPendingBytes: true,
  deliveryTimeoutMs: true,
  signal: true,
});

export const subscriberOptions = settings<SubscriberOptions>("subscribe", {
  member: true,
  static: true,
  maxMessages: true,
  maxBytes: true,
  maxExtensionMs: true,
  onError: true,
  onSkipped: true,
  onPartitionsGained: true,
  onPartitionsLost: true,
  signal: true,
});

export const tailOptions = settings<TailOptions>("tail", {
  from: true,
  stopAtEnd: true,
  filter: true,
  maxMessages: true,
  maxBytes: true,
  onCaughtUp: true,
  onSkipped: true,
  onError: true,
  signal: true,
});

export const runOptions = settings("run", { concurrency: true });
export const batchOptions = settings<BatchOptions>("runBatch", { batchSize: true, waitMs: true, concurrency: true });
export const nackOptions = settings("nack", { delayMs: true, error: true });
export const closeOptions = settings("Subscriber.close", { timeoutMs: true });

/** Checks the options of a method that takes only a signal. */
export function checkSignalOnly(owner: string, options: object): void {
  checkFields(options, settings(owner, { signal: true }));
}

/** Checks an argument that names one message. Without its offset, a call would act on other messages. */
export function checkPosition(field: string, position: { partition: number; offset: bigint }): void {
  checkFields(position, { owner: field, fields: ["partition", "offset"] });
  if (position.offset === undefined) throw invalid(field, "must be { partition, offset }");
}

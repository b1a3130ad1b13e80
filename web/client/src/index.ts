export { Code } from "@connectrpc/connect";
export { Client, type FetchOptions, type FetchResult, type PauseOptions, type SkipOptions } from "./client.js";
export { TapedeckError } from "./errors.js";
export { partitionFor } from "./hash.js";
export { Message, type OutgoingMessage } from "./message.js";
export type {
  BatchOptions,
  ClientOptions,
  ProducerOptions,
  SubscriberOptions,
  TailCursor,
  TailOptions,
  TailPosition,
} from "./options.js";
export type { DismissOptions } from "./dismiss.js";
export type { Producer, Published } from "./producer.js";
export type { RedriveOptions, RedriveResult } from "./redrive.js";
export type { Due, ScheduledMessage } from "./schedule.js";
export type { SeekOptions, SeekTarget } from "./seek.js";
export type { Delivery, Subscriber } from "./subscriber.js";
export type { Tail } from "./tail.js";

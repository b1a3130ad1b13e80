import { create } from "@bufbuild/protobuf";
import {
  AssignmentSchema,
  GetSubscriptionResponseSchema,
  Mode,
  PullResponseSchema,
  type AckRequest,
  type NackRequest,
  type PullRequest,
  type PullResponse,
} from "../client/src/api.js";
import { Condition, sleep } from "../client/src/async.js";
import type { Connection } from "../client/src/connection.js";

interface Stored {
  readonly offset: bigint;
  readonly key: string;
  attempt: number;
  delivery: bigint;
  state: "ready" | "leased" | "acked" | "dead";
}

interface Settings {
  keyOrdered?: boolean;
  maxAttempts?: number;
  /** Assignments have no flags, as from a node of release 0.7.0 whose catalog lags. */
  omitsFlags?: boolean;
}

/** Serves one member a shared subscription of one partition, without backoff or expiry, and without a network. */
export class FakeBroker {
  readonly messages: Stored[] = [];
  /** The `maxMessages` of each pull. */
  readonly pullSizes: number[] = [];
  /** The offsets that were nacked as unstarted. */
  readonly givenBack: number[] = [];
  ackRequests = 0;
  /** The limit on each key that the last pull has stated. This broker does not apply it. */
  keyLimit: number | undefined;
  readonly #settings: Settings;
  readonly #changed = new Condition();
  #isPaused = false;
  #lastPull: { sequence: bigint; response: PullResponse } | undefined;

  constructor(settings: Settings = {}) {
    this.#settings = settings;
  }

  publish(count: number, keyOf: (i: number) => string = String): void {
    for (let i = 0; i < count; i++) {
      const offset = BigInt(this.messages.length);
      this.messages.push({ offset, key: keyOf(i), attempt: 1, delivery: 0n, state: "ready" });
    }
    this.#changed.notify();
  }

  setPaused(isPaused: boolean): void {
    this.#isPaused = isPaused;
    this.#changed.notify();
  }

  count(state: Stored["state"]): number {
    return this.messages.filter((message) => message.state === state).length;
  }

  get connection(): Connection {
    const { keyOrdered, maxAttempts, omitsFlags } = this.#settings;
    // The session is long, so that its own heartbeats would come too late for a pause.
    const validFor = { seconds: 60n };
    const settings = create(GetSubscriptionResponseSchema, {
      mode: Mode.SHARED,
      subscriptionId: 1n,
      ackDeadline: validFor,
      sessionTimeout: validFor,
      keyOrdered,
      maxDeliveryAttempts: maxAttempts,
    });
    const assign = async (): Promise<object> => {
      const flags = omitsFlags ? {} : { paused: this.#isPaused, acceptsUnstarted: true };
      return { assignment: create(AssignmentSchema, { generation: 1n, validFor, ...flags }) };
    };
    const connection = {
      attemptTimeoutMs: 6000,
      timeoutMs: 30_000,
      admin: { getSubscription: async (): Promise<object> => settings },
      pubsubOnce: {
        pull: (request: PullRequest, { signal }: { signal: AbortSignal }) => this.#pull(request, signal),
        ack: async (request: AckRequest): Promise<object> => this.#ack(request),
        nack: async (request: NackRequest): Promise<void> => this.#nack(request),
        extendLease: assign,
        leaveSubscription: async (): Promise<void> => {},
      },
      retry: (attempt: (call: object) => Promise<unknown>): Promise<unknown> => attempt({}),
    };
    return connection as unknown as Connection;
  }

  async #pull({ maxMessages, pullSequence, flowControl }: PullRequest, signal: AbortSignal): Promise<PullResponse> {
    this.pullSizes.push(maxMessages);
    this.keyLimit = flowControl && flowControl.buffer / flowControl.concurrency;
    await sleep(1, signal);
    if (this.#lastPull?.sequence === pullSequence) return this.#lastPull.response;
    while (!signal.aborted && (this.#isPaused || this.count("ready") === 0)) await this.#changed.wait(signal);
    signal.throwIfAborted();
    const leased = this.messages.filter(({ state }) => state === "ready").slice(0, maxMessages);
    for (const message of leased) {
      message.state = "leased";
      message.delivery++;
    }
    const messages = leased.map(({ offset, attempt, delivery, key }) => ({
      offset,
      attempt,
      delivery,
      key: new TextEncoder().encode(key),
    }));
    const response = create(PullResponseSchema, { generation: 1n, messages });
    this.#lastPull = { sequence: pullSequence, response };
    return response;
  }

  #ack({ offsets: [{ offsets }] }: AckRequest): object {
    this.ackRequests++;
    for (const offset of offsets) this.messages[Number(offset)].state = "acked";
    return { results: [] };
  }

  #nack({ offsets: [{ offsets }], unstarted }: NackRequest): void {
    for (const offset of offsets) {
      const message = this.messages[Number(offset)];
      message.state = "ready";
      if (unstarted) this.givenBack.push(Number(offset));
      else if (message.attempt === this.#settings.maxAttempts) message.state = "dead";
      else message.attempt++;
    }
    this.#changed.notify();
  }
}

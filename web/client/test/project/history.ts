// Records requests in the format of docs/reference/histories.md. Payloads are decimal IDs.

import { TapedeckError, type ClientOptions } from "@tapedeck/client";
import type * as api from "@tapedeck/client/api";

const decoder = new TextDecoder();
const id = (payload: Uint8Array) => Number(decoder.decode(payload));
const now = () => Math.round(performance.now() * 1e6);

type Part = { body: object; status?: api.AckResult["error"] };

const converters: Record<string, (request: never, response: never) => Part[]> = {
  Publish({ topic, partition, producer, messages }: api.PublishRequest, response?: api.PublishResponse) {
    const { offset, duplicate, error } = response?.results[0] ?? {};
    const publish = {
      topic,
      partition,
      producer: producer?.id,
      epoch: producer?.epoch,
      sequence: producer?.sequence,
      offset,
      duplicate,
      messages: messages.map(({ key, payload }) => ({ key: decoder.decode(key), payload: id(payload) })),
    };
    return [{ body: { publish }, status: error }];
  },
  Pull({ subscription, member, pullSequence }: api.PullRequest, response?: api.PullResponse) {
    const messages = response?.messages.map(({ partition, offset, payload, attempt }) => ({
      partition,
      offset,
      attempt,
      payload: id(payload),
    }));
    return [
      {
        body: {
          pull: {
            subscription,
            member,
            pull_sequence: pullSequence,
            generation: response?.generation,
            delivery: response?.messages[0]?.delivery,
            messages,
          },
        },
      },
    ];
  },
  Ack({ subscription, member, generation, offsets }: api.AckRequest, response?: api.AckResponse) {
    return offsets.map(({ partition, offsets }) => {
      const result = response?.results.find((result) => result.partition === partition);
      // The checker models only cumulative acks in ordered mode. The workload acks in order, so the two
      // are equivalent; if an offset were missing, the cursor in the response would fail the check.
      const acked = subscription.endsWith("/ordered") ? { next: offsets.at(-1)! + 1n } : { offsets };
      return {
        body: { ack: { subscription, member, generation, partition, ...acked, cursor: result?.cursor } },
        status: result?.error,
      };
    });
  },
  LeaveSubscription: ({ subscription, member }: api.LeaveSubscriptionRequest) => [
    { body: { leave: { subscription, member } } },
  ],
  CreateTopic: ({ name, partitions }: api.CreateTopicRequest) => [{ body: { create: { topic: name, partitions } } }],
  CreateSubscription: ({ topic, name, keyOrdered }: api.CreateSubscriptionRequest) => [
    {
      body: {
        create: { subscription: `${topic}/${name}`, start: "earliest", shared: keyOrdered, key_ordered: keyOrdered },
      },
    },
  ],
};

export const operations: { client: number; call: number; return: number; outcome: string; reason?: string }[] = [];

export function recorder(client: number): NonNullable<ClientOptions["interceptors"]>[number] {
  return (next) => async (request) => {
    const call = now();
    const record = (response: unknown, failure?: TapedeckError) => {
      const returned = now();
      for (const { body, status } of converters[request.method.name]?.(request.message as never, response as never) ??
        []) {
        const error = status ? TapedeckError.fromStatus(status) : failure;
        const outcome = !error ? "ok" : error.outcomeUnknown ? "unknown" : "refused";
        operations.push({ client, call, return: returned, outcome, reason: error?.reason, ...body });
      }
    };
    try {
      const response = await next(request);
      record(response.message);
      return response;
    } catch (error) {
      record(undefined, TapedeckError.from(error));
      throw error;
    }
  };
}

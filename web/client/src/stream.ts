import { createContextKey } from "@connectrpc/connect";

/** A callback of a streaming call, which runs whenever a part of the response arrives. */
export const onDataKey = createContextKey<(() => void) | undefined>(undefined);

/** Returns a fetch for a streaming call, which reports the progress of its body and closes it when the call ends. */
export function forStream(next: typeof fetch, onData: (() => void) | undefined): typeof fetch {
  return async (input, init) => {
    const response = await next(input, init);
    if (response.status !== 200 || !response.body) return response;
    const source = response.body.getReader();
    const signal = init?.signal;
    const cancel = () => source.cancel().catch(() => undefined); // a body that has failed is closed already
    // The fetch of Node.js loses its link to the signal in a garbage collection, and would keep the connection open.
    signal?.addEventListener("abort", () => void cancel());
    if (signal?.aborted) void cancel();
    const body = new ReadableStream<Uint8Array>({
      async pull(controller) {
        const { done, value } = await source.read();
        signal?.throwIfAborted();
        if (done) return controller.close();
        onData?.();
        controller.enqueue(value);
      },
      cancel,
    });
    return new Response(body, response);
  };
}

import { createContextKey } from "@connectrpc/connect";

/** A callback of a streaming call, which runs whenever a part of the response arrives. */
export const onDataKey = createContextKey<(() => void) | undefined>(undefined);

/** A shorter body arrives soon after its headers, on any link. */
const longBodyBytes = 32 << 10;

/** Returns a fetch for a streaming call, which reports the progress of its body and closes it when the call ends. */
export function forStream(next: typeof fetch, onData: () => void): typeof fetch {
  return async (input, init) => followBody(await next(input, init), init?.signal, onData);
}

/** Returns a fetch for unary calls, which reports each response, and the progress of a long one. */
export function withProgress(next: typeof fetch, onData: () => void): typeof fetch {
  return async (input, init) => {
    const response = await next(input, init);
    onData();
    const isShort = Number(response.headers.get("Content-Length") ?? Infinity) < longBodyBytes;
    return isShort ? response : followBody(response, init?.signal, onData);
  };
}

function followBody(response: Response, signal: AbortSignal | null | undefined, onData: () => void): Response {
  if (response.status !== 200 || !response.body) return response;
  const source = response.body.getReader();
  const cancel = () => source.cancel().catch(() => undefined); // a body that has failed is closed already
  // The fetch of Node.js loses its link to the signal in a garbage collection, and would keep the connection open.
  signal?.addEventListener("abort", () => void cancel());
  if (signal?.aborted) void cancel();
  const body = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const { done, value } = await source.read();
      signal?.throwIfAborted();
      if (done) return controller.close();
      onData();
      controller.enqueue(value);
    },
    cancel,
  });
  return new Response(body, response);
}

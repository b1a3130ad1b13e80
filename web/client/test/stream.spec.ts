import { mock } from "node:test";
import { setImmediate } from "node:timers/promises";
import { create, toBinary } from "@bufbuild/protobuf";
import { encodeEnvelope } from "@connectrpc/connect/protocol";
import { expect, test } from "@playwright/test";
import { TailResponseSchema } from "../src/api.js";
import { Client, type TapedeckError } from "../src/index.js";

const response = create(TailResponseSchema, { topicId: 1n, messages: [{ payload: Buffer.from("lamp") }] });
const envelope = encodeEnvelope(0, toBinary(TailResponseSchema, response));

/** Returns a client whose fetch ignores its signal, as that of Node.js does after a garbage collection. */
function clientOf(body: () => UnderlyingDefaultSource<Uint8Array>): Client {
  const headers = { "Content-Type": "application/connect+proto" };
  const fetch = () => Promise.resolve(new Response(new ReadableStream(body()), { headers }));
  return new Client({ servers: "http://127.0.0.1:7070", fetch });
}

test("a tail closes its response when the loop ends or the signal aborts", async () => {
  let open = 0;
  const client = clientOf(() => ({
    start(controller) {
      open++;
      for (let i = 0; i < 10; i++) controller.enqueue(envelope);
    },
    cancel: () => void open--,
  }));
  const stop = new AbortController();
  const tail = await client.tail("orders", { signal: stop.signal });
  expect(open).toBe(0);
  for await (const message of tail) if (message.text() === "lamp") break;
  expect(open).toBe(0);
  for await (const message of tail) if (message.text() === "lamp") stop.abort();
  expect(open).toBe(0);
});

test("a tail waits for a response that arrives slowly, and not for one that has stopped", async () => {
  let body!: ReadableStreamDefaultController<Uint8Array>;
  const client = clientOf(() => ({
    start(controller) {
      body = controller;
      body.enqueue(envelope);
    },
  }));
  const errors: string[] = [];
  const stop = new AbortController();
  const onError = (error: TapedeckError) => {
    errors.push(error.message);
    stop.abort();
  };
  const messages = (await client.tail("orders", { onError, signal: stop.signal }))[Symbol.asyncIterator]();
  const pass = async (ms: number) => {
    await setImmediate();
    mock.timers.tick(ms);
  };
  mock.timers.enable({ apis: ["setTimeout"] });
  try {
    await messages.next();
    const slow = messages.next();
    for (const byte of envelope) {
      await pass(10_000);
      body.enqueue(Uint8Array.of(byte));
    }
    expect((await slow).value?.text()).toBe("lamp");
    await pass(60_000); // the caller is busy
    expect(errors).toEqual([]);
    const stopped = messages.next();
    await pass(15_000);
    await stopped;
    expect(errors).toEqual(["the node has sent nothing for 15000 ms"]);
  } finally {
    mock.timers.reset();
  }
});

// Publishes or consumes with the default options of one Node.js client. bench/suite runs it; see workload.RunScript.

import { randomBytes } from "node:crypto";
import { parseArgs } from "node:util";
import { clients, type Message, type Target } from "./clients.js";

const callers = 8;
const perCall = 1000;
const keys = Array.from({ length: 10_000 }, (_, i) => `key-${String(i).padStart(7, "0")}`);

const text = { type: "string", default: "" } as const;
const { values: flags } = parseArgs({
  options: { client: text, operation: text, servers: text, topic: text, bytes: text, backlog: text, duration: text },
});
const client = clients[flags.client];
if (!client) throw new Error(`unknown client "${flags.client}"`);
const target: Target = { servers: flags.servers.split(","), topic: flags.topic };

if (flags.operation === "publish") {
  const send = await client.publisher(target);
  const payload = randomBytes(Number(flags.bytes));
  const publishFor = async (ms: number): Promise<number> => {
    const end = performance.now() + ms;
    let sent = 0;
    const call = async (): Promise<void> => {
      while (performance.now() < end) {
        const messages = Array.from({ length: perCall }, (): Message => ({
          key: keys[sent++ % keys.length]!,
          payload,
        }));
        await send(messages);
      }
    };
    await Promise.all(Array.from({ length: callers }, call));
    return sent;
  };
  await publishFor(500); // for connections and the compiler
  console.log("started");
  console.log(await publishFor(Number(flags.duration)));
} else {
  const backlog = Number(flags.backlog);
  const seen = new Set<number>();
  await client.consume(target, (payload) => {
    if (seen.size === 0) console.log("started");
    // The load generator has put a sequence number into the payload.
    seen.add(new DataView(payload.buffer, payload.byteOffset).getUint32(8, true));
    return seen.size === backlog;
  });
  console.log(seen.size);
}
process.exit(); // closing connections is not measured

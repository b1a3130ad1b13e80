import { readFileSync } from "node:fs";
import { create } from "@bufbuild/protobuf";
import { Code } from "@connectrpc/connect";
import { expect, test } from "@playwright/test";
import { range } from "../../testing/cluster.js";
import { AssignmentSchema, GetSubscriptionResponseSchema, Mode, PullResponseSchema } from "../src/api.js";
import type { Connection } from "../src/connection.js";
import { TapedeckError } from "../src/errors.js";
import { positionKey, type Lease } from "../src/leases.js";
import { Member } from "../src/member.js";

type Method = "pull" | "ack" | "nack" | "extendLease";

interface Request {
  pullSequence: bigint;
  nackSequence: bigint;
  offsets: { partition: number }[];
}

interface Call {
  request: Request;
  resolve: (response: unknown) => void;
  reject: (error: unknown) => void;
}

const fenced = () => Object.assign(new TapedeckError(Code.FailedPrecondition, "fenced"), { reason: "FENCED" });
const turn = () => new Promise((resolve) => setTimeout(resolve, 1));

/** Parses P:FIRST-LAST or P:. */
function parseRange(text: string) {
  const [partition, first, last] = text.split(/[:-]/).map(Number);
  const count = last === undefined ? 0 : last - first! + 1;
  return range(count).map((i) => ({ partition: partition!, offset: BigInt(first! + i) }));
}

/** Runs one case of deliveries.txt against a member whose calls wait for the script's responses. */
class Script {
  readonly #member: Member;
  readonly #open = new Map<Method, Call>();
  readonly #taken = new Map<string, Lease>();
  #nackSequence = 0n;

  constructor() {
    const method = (name: Method) => (request: Request) =>
      new Promise((resolve, reject) => this.#open.set(name, { request, resolve, reject }));
    const connection = {
      attemptTimeoutMs: 60_000,
      timeoutMs: 1,
      admin: {
        getSubscription: () =>
          Promise.resolve(create(GetSubscriptionResponseSchema, { mode: Mode.ORDERED, subscriptionId: 1n })),
      },
      pubsubOnce: {
        pull: method("pull"),
        ack: method("ack"),
        nack: method("nack"),
        extendLease: method("extendLease"),
        leaveSubscription: () => Promise.resolve(),
      },
      retry: (attempt: (call: object) => Promise<unknown>) => attempt({}),
    };
    this.#member = new Member(connection as unknown as Connection, "t/s", {});
    // With room for a large batch, the member pulls whatever it holds.
    this.#member.start({ concurrency: 1, batchSize: 1000 });
  }

  /** Waits until the member has a pull under way, unless a nack holds it back. */
  async settle(): Promise<void> {
    do await turn();
    while (!this.#open.has("pull") && !this.#open.has("nack") && !this.#member.fatal);
  }

  async close(): Promise<void> {
    await this.#member.leave(() => {}).catch(() => {}); // some cases leave an ack without a response
  }

  async step([verb, ...words]: string[]): Promise<void> {
    const lease = this.#taken.get(words[0]?.replace(":", "@") ?? "")!;
    switch (verb) {
      case "next":
        return expect(this.#open.get("pull")?.request.pullSequence).toBe(BigInt(words[0]!));
      case "pull":
        return this.#pull(words);
      case "gets":
        return this.#expectMessages(words);
      case "ack":
        return void this.#member.ack(lease);
      case "nack":
        return this.#member.nack(lease, { delayMs: undefined, error: "", reject: false });
      case "acked": {
        const call = await this.#next("ack");
        return words[0] ? call.reject(fenced()) : call.resolve({ results: [] });
      }
      case "nacked": {
        const call = await this.#next("nack");
        this.#nackSequence = call.request.nackSequence;
        return words[0] ? call.reject(fenced()) : call.resolve({});
      }
      case "assign":
        return this.#assign(words);
      case "void":
      case "counts":
        return expect(this.#member.leases.holds(lease)).toBe(verb === "counts");
      default:
        throw new Error("unknown step");
    }
  }

  async #next(method: Method): Promise<Call> {
    while (!this.#open.has(method)) await turn();
    const call = this.#open.get(method)!;
    this.#open.delete(method);
    return call;
  }

  async #pull([sequence, generation, ...parts]: string[]): Promise<void> {
    const call = await this.#next("pull");
    expect(call.request.pullSequence).toBe(BigInt(sequence!));
    if (generation === "lost") return call.reject(new TapedeckError(Code.DeadlineExceeded, "no response"));
    const fields = parts.map((part) => part.split("/"));
    const continuations = fields
      .filter(({ length }) => length > 1)
      .map(([offsets, fence, after, nack]) => ({
        partition: parseInt(offsets!),
        fence: BigInt(fence!),
        after: BigInt(after!),
        nackSequence: nack ? this.#nackSequence : 0n,
      }));
    const messages = fields.flatMap(([offsets]) => parseRange(offsets!));
    call.resolve(create(PullResponseSchema, { generation: BigInt(generation!), messages, continuations }));
  }

  #expectMessages(ranges: string[]): void {
    const leases: Lease[] = [];
    for (let lease; (lease = this.#member.leases.take(() => true));) {
      this.#taken.set(positionKey(lease), lease);
      leases.push(lease);
    }
    leases.sort((a, b) => a.message.partition - b.message.partition);
    const got = leases.map(({ message: { partition, offset } }) => ({ partition, offset }));
    expect(got).toEqual(ranges.flatMap(parseRange));
  }

  async #assign([generation, ...words]: string[]): Promise<void> {
    const call = await this.#next("extendLease");
    if (generation === "over") {
      call.reject(fenced());
      // The member then asks for the session alone.
      if (call.request.offsets.length > 0) await this.#assign([generation]);
      return;
    }
    const partitions = words.map((word) => ({ partition: parseInt(word), fence: BigInt(word.split("/")[1]!) }));
    const validFor = { seconds: 60n };
    call.resolve({ assignment: create(AssignmentSchema, { generation: BigInt(generation!), partitions, validFor }) });
  }
}

const table = readFileSync(new URL("../../../internal/session/testdata/deliveries.txt", import.meta.url), "utf8");
const cases = table.split("\ncase ").slice(1);

async function runCase(block: string): Promise<void> {
  const [title, ...lines] = block.trim().split("\n");
  const script = new Script();
  try {
    for (const line of lines) {
      await script.settle();
      await script.step(line.split(" ")).catch((cause) => {
        throw new Error(`${title}: ${line}`, { cause });
      });
    }
  } finally {
    await script.close();
  }
}

test("stale deliveries are treated as in the Go client", async () => {
  await Promise.all(cases.map(runCase));
});

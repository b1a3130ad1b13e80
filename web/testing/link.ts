import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, request, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { create, toBinary } from "@bufbuild/protobuf";
import { encodeEnvelope } from "@connectrpc/connect/protocol";
import { codeFromString, codeToHttpStatus } from "@connectrpc/connect/protocol-connect";
import { ErrorInfoSchema } from "../client/src/gen/google/rpc/error_details_pb.js";
import { root } from "./cluster.js";

export interface Fault {
  name: string;
  code?: string;
  reason?: string;
  status?: number;
  connection?: "closed" | "cut" | "frozen";
  endsWith?: string;
  survivors?: string[];
}

interface Cases {
  repeats: number;
  maxPauseMs: number;
  faults: Fault[];
  pullSizes: {
    name: string;
    pulls: { kib?: number; ms?: number; timesOut?: boolean; nextKib: number; restarts?: boolean }[];
  }[];
}

/** The cases that the Go client's tests read too. The Go package beside the file explains the fields. */
export const cases = JSON.parse(readFileSync(join(root, "internal/testkit/linkcases/cases.json"), "utf8")) as Cases;

/** A proxy in front of a node, which can fail requests or limit the bandwidth of responses. */
export class Link {
  url = "";
  mbit = Infinity;
  readonly #target: string;
  readonly #server = createServer((req, res) => this.#serve(req, res));
  readonly #failed = new Map<string, number>();
  #fault: Fault | undefined;
  #repeats = 0;
  #freeAt = 0;

  private constructor(target: string) {
    this.#target = target;
  }

  static async to(target: string): Promise<Link> {
    const link = new Link(target);
    await once(link.#server.listen(0, "127.0.0.1"), "listening");
    link.url = `http://127.0.0.1:${(link.#server.address() as AddressInfo).port}`;
    return link;
  }

  /** Makes the next requests of each procedure fail. A frozen node never responds again. */
  inject(fault: Fault, repeats: number): void {
    this.#fault = fault;
    this.#repeats = fault.connection === "frozen" ? Infinity : repeats;
  }

  get hasFailed(): boolean {
    return this.#failed.size > 0;
  }

  close(): void {
    this.#server.close().closeAllConnections();
  }

  #serve(req: IncomingMessage, res: ServerResponse): void {
    const fault = this.#fault;
    const failures = this.#failed.get(req.url!) ?? 0;
    if (!fault || failures >= this.#repeats) return this.#forward(req, res);
    this.#failed.set(req.url!, failures + 1);
    req.resume().once("end", () => fail(fault, req, res));
  }

  #forward(req: IncomingMessage, res: ServerResponse): void {
    const headers = { ...req.headers, "accept-encoding": "identity" };
    const upstream = request(this.#target + req.url!, { method: req.method, headers }, (response) => {
      res.writeHead(response.statusCode!, response.headers);
      this.#copy(response, res).catch(() => res.destroy());
    });
    upstream.on("error", () => res.destroy());
    res.once("close", () => upstream.destroy());
    req.pipe(upstream);
  }

  async #copy(from: AsyncIterable<Buffer>, to: ServerResponse): Promise<void> {
    for await (const chunk of from) {
      this.#freeAt = Math.max(this.#freeAt, performance.now()) + (chunk.length * 8) / this.mbit / 1000;
      if (this.mbit !== Infinity) await setTimeout(this.#freeAt - performance.now());
      to.write(chunk);
    }
    to.end();
  }
}

function fail(fault: Fault, req: IncomingMessage, res: ServerResponse): void {
  const contentType = req.headers["content-type"] ?? "";
  if (fault.code) {
    const error = { code: fault.code, message: "an injected error", details: errorDetails(fault) };
    if (contentType.startsWith("application/connect+")) {
      const endOfStream = encodeEnvelope(2, Buffer.from(JSON.stringify({ error })));
      res.writeHead(200, { "Content-Type": contentType }).end(endOfStream);
    } else {
      const status = codeToHttpStatus(codeFromString(fault.code)!);
      res.writeHead(status, { "Content-Type": "application/json" }).end(JSON.stringify(error));
    }
  } else if (fault.status) {
    res.writeHead(fault.status, { "Content-Type": "text/html" }).end("<h1>A proxy's page</h1>");
  } else if (fault.connection === "cut") {
    const startOfMessage = Uint8Array.of(0, 0, 0, 1, 0, 8);
    res.writeHead(200, { "Content-Type": contentType }).write(startOfMessage, () => res.destroy());
  } else if (fault.connection === "closed") {
    res.destroy();
  }
}

function errorDetails({ reason }: Fault): { type: string; value: string }[] {
  if (!reason) return [];
  const info = toBinary(ErrorInfoSchema, create(ErrorInfoSchema, { domain: "tapedeck", reason }));
  return [{ type: ErrorInfoSchema.typeName, value: Buffer.from(info).toString("base64") }];
}

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createSecureServer, type Http2ServerRequest, type Http2ServerResponse } from "node:http2";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { getCACertificates, setDefaultCACertificates } from "node:tls";
import { expect, test } from "@playwright/test";
import { Cluster, exec, root } from "../../testing/cluster.js";
import { TcpProxy } from "../../testing/tcp-proxy.js";
import { Client } from "../src/index.js";

const trusted = getCACertificates();
let plain: Cluster;
let secure: Cluster;
let certs: string;

test.beforeAll(async () => {
  plain = new Cluster();
  secure = new Cluster();
  certs = join(secure.directory, "certs");
  await exec(join(root, "bin/tapedeck"), ["certs", "create", `--dir=${certs}`, "--node=n1=127.0.0.1"]);
  setDefaultCACertificates([readFileSync(`${certs}/ca.crt`)]);
  const flags = [`--tls-ca=${certs}/ca.crt`, `--tls-cert=${certs}/node-n1.crt`, `--tls-key=${certs}/node-n1.key`];
  await Promise.all([plain.start(1), secure.start(1, () => flags)]);
});

test.afterAll(async () => {
  setDefaultCACertificates(trusted);
  await Promise.all([plain.stop(), secure.stop()]);
});

/** Returns the messages that a subscriber gets within 15 seconds, if all connections go silent after the first. */
async function receiveAcrossSilence(url: string): Promise<string[]> {
  const proxy = await TcpProxy.to(url);
  const client = new Client({ servers: proxy.url, attemptTimeoutMs: 500 });
  await client.admin.createTopic({ name: "orders", partitions: 1, replicas: 1 });
  await client.admin.createSubscription({ topic: "orders", name: "s" });
  const signal = AbortSignal.timeout(15_000);
  const producer = await client.producer("orders", { signal });
  await producer.publish({ payload: "before" });
  const received: string[] = [];
  try {
    for await (const message of client.subscribe("orders/s", { signal })) {
      await message.ackAndWait();
      if (received.push(message.text()) === 2) break;
      proxy.silence();
      await producer.publish({ payload: "after" });
    }
  } catch (error) {
    received.push(String(error));
  } finally {
    proxy.close();
  }
  return received;
}

test("a producer and a subscriber leave a silent connection, with and without TLS", async () => {
  const [http, https] = await Promise.all([
    receiveAcrossSilence(plain.urls[0]),
    receiveAcrossSilence(secure.urls[0].replace("http:", "https:")),
  ]);
  expect({ http, https }).toEqual({ http: ["before", "after"], https: ["before", "after"] });
});

const protocols: Record<string, typeof fetch | undefined> = {
  "1.1": undefined,
  // A custom fetch chooses its own protocol.
  "2.0": (input, init) => fetch(input, init),
};

for (const [version, custom] of Object.entries(protocols)) {
  test(`a retry takes a new connection when a node ends the old one, over HTTP/${version}`, async () => {
    const seen: { port: number | undefined; version: string }[] = [];
    const serve = (request: Http2ServerRequest, response: Http2ServerResponse): void => {
      seen.push({ port: request.socket.remotePort, version: request.httpVersion });
      const canServe = request.socket.remotePort !== seen[0].port;
      if (canServe) return void response.writeHead(200, { "Content-Type": "application/proto" }).end();
      if (request.httpVersion === "2.0") request.stream.session!.goaway();
      else response.setHeader("Connection", "close");
      response.writeHead(503, { "Content-Type": "application/json" }).end('{"code": "unavailable"}');
    };
    const identity = { cert: readFileSync(`${certs}/node-n1.crt`), key: readFileSync(`${certs}/node-n1.key`) };
    const server = createSecureServer({ ...identity, allowHTTP1: true }, serve).listen(0, "127.0.0.1");
    await once(server, "listening");
    const proxy = await TcpProxy.to(`https://127.0.0.1:${(server.address() as AddressInfo).port}`);
    try {
      await new Client({ servers: proxy.url, fetch: custom }).admin.listTopics({});
    } finally {
      proxy.close();
      server.close();
    }
    expect(seen).toMatchObject([{ version }, { version }]);
  });
}

const systemError = (code: string, syscall?: string): Error => Object.assign(new Error(code), { code, syscall });
const everyAddress = [systemError("ENETUNREACH", "connect"), systemError("ETIMEDOUT", "connect")];

/** The causes that the fetch of Node.js reports, each with whether the request may have been sent. */
const networkErrors: [cause: Error, outcomeUnknown: boolean][] = [
  [systemError("ECONNREFUSED", "connect"), false],
  [systemError("EHOSTUNREACH", "connect"), false],
  [systemError("ENOTFOUND", "getaddrinfo"), false],
  [systemError("EAI_AGAIN", "getaddrinfo"), false],
  [systemError("UND_ERR_CONNECT_TIMEOUT"), false],
  [Object.assign(new AggregateError(everyAddress), { code: "ENETUNREACH" }), false],
  [systemError("EHOSTUNREACH", "read"), true],
  [systemError("ECONNRESET", "read"), true],
  [systemError("UND_ERR_SOCKET"), true],
];

test("a change is retried after a failure to connect, and not after a broken connection", async () => {
  for (const [cause, outcomeUnknown] of networkErrors) {
    let attempts = 0;
    const failOnce = async (): Promise<Response> => {
      if (++attempts === 1) throw new TypeError("fetch failed", { cause });
      return new Response(null, { headers: { "Content-Type": "application/proto" } });
    };
    const { admin } = new Client({ servers: plain.urls, fetch: failOnce });
    const outcome = await admin.deleteTopic({ topic: "orders" }).catch((error: unknown) => error);
    const want = outcomeUnknown ? { outcomeUnknown } : { $typeName: "tapedeck.v1.DeleteTopicResponse" };
    expect.soft(outcome, JSON.stringify(cause)).toMatchObject(want);
  }
});

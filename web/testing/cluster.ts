import { execFile, spawn, type ChildProcess } from "node:child_process";
import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { promisify } from "node:util";

export const root = resolve(import.meta.dirname, "../..");
export const exec = promisify(execFile);
const binary = join(root, "bin/tapedeck");

/** Reserves a port with a UDP socket until this process exits, as internal/testkit/ports does. */
async function reserve(port: number): Promise<boolean> {
  const reservation = createSocket("udp4");
  try {
    await once(reservation.bind({ port, address: "127.0.0.1", exclusive: true }), "listening");
    const listener = createServer().listen(port, "127.0.0.1");
    await once(listener, "listening");
    await once(listener.close(), "close");
  } catch {
    reservation.close();
    return false;
  }
  reservation.unref();
  return true;
}

/** Returns loopback addresses that are free, and that no other test or outgoing connection gets. */
export async function freeAddresses(count: number): Promise<string[]> {
  const addresses: string[] = [];
  for (let attempt = 0; addresses.length < count; attempt++) {
    if (attempt === 1000) throw new Error("no free ports between 20000 and 30000");
    const port = randomInt(20_000, 30_000);
    if (await reserve(port)) addresses.push(`127.0.0.1:${port}`);
  }
  return addresses;
}

/** Nodes n1, n2 and so on as processes on loopback. */
export class Cluster {
  readonly directory = mkdtempSync(join(tmpdir(), "tapedeck-web-"));
  readonly #addresses = new Map<string, string>();
  readonly #processes = new Map<string, ChildProcess>();
  #flags: (id: string) => string[] = () => [];

  /** `nodeBinary` selects another release, such as bin/tapedeck-v7. */
  constructor(readonly nodeBinary = binary) {}

  get urls(): string[] {
    return [...this.#addresses.values()].map((address) => `http://${address}`);
  }

  async start(nodes: number, flags = this.#flags): Promise<void> {
    this.#flags = flags;
    (await freeAddresses(nodes)).forEach((address, i) => this.#addresses.set(`n${i + 1}`, address));
    await Promise.all([...this.#addresses.keys()].map((id) => this.startNode(id)));
  }

  startNode(id: string): Promise<void> {
    const peers = [...this.#addresses].map((peer) => peer.join("=")).join();
    const node = spawn(this.nodeBinary, [
      "serve",
      `--id=${id}`,
      `--data=${join(this.directory, id)}`,
      `--listen=${this.#addresses.get(id)}`,
      `--peers=${peers}`,
      ...this.#flags(id),
    ]);
    this.#processes.set(id, node);
    let log = "";
    node.stderr.on("data", (data) => (log = (log + data).slice(-4000)));
    return new Promise((resolve, reject) => {
      node.stdout.once("data", () => resolve());
      node.once("error", reject).once("close", () => reject(new Error(`${id} exited before it was ready:\n${log}`)));
    });
  }

  signal(id: string, signal: NodeJS.Signals): boolean {
    return this.#processes.get(id)!.kill(signal);
  }

  async kill(id: string): Promise<void> {
    if (this.signal(id, "SIGKILL")) await once(this.#processes.get(id)!, "exit");
  }

  /** Runs a CLI command and returns its standard output. */
  async cli(...args: string[]): Promise<string> {
    return (await exec(binary, [...args, "--server", this.urls.join()])).stdout;
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#processes.keys()].map((id) => this.kill(id)));
    rmSync(this.directory, { recursive: true });
  }
}

export const range = (length: number) => Array.from({ length }, (_, i) => i);

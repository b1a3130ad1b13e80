import { execFile, spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { promisify } from "node:util";

export const root = resolve(import.meta.dirname, "../..");
export const exec = promisify(execFile);
const binary = join(root, "bin/tapedeck");

const handedOut = new Set<string>();

/** Returns loopback addresses that are free now, and that no earlier call has returned. */
export async function freeAddresses(count: number): Promise<string[]> {
  const addresses: string[] = [];
  while (addresses.length < count) {
    const listener = createServer().listen(0, "127.0.0.1");
    await once(listener, "listening");
    const address = `127.0.0.1:${(listener.address() as AddressInfo).port}`;
    await once(listener.close(), "close");
    if (!handedOut.has(address)) addresses.push(address);
    handedOut.add(address);
  }
  return addresses;
}

/** Nodes n1, n2 and so on as processes on loopback. */
export class Cluster {
  readonly directory = mkdtempSync(join(tmpdir(), "tapedeck-web-"));
  readonly #addresses = new Map<string, string>();
  readonly #processes = new Map<string, ChildProcess>();
  #flags: (id: string) => string[] = () => [];

  /** `nodeBinary` selects an earlier release, such as bin/tapedeck-v1. */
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

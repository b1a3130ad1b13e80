import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { expect } from "@playwright/test";
import { freeAddresses } from "./cluster.js";

/** One nginx process on loopback, with default settings, in front of a node. It serves an empty page at /page. */
export class Nginx {
  readonly #directory = mkdtempSync(join(tmpdir(), "tapedeck-nginx-"));
  readonly #outageFile = join(this.#directory, "outage");
  #process: ChildProcess | undefined;
  url = "";

  async start(upstream: string): Promise<void> {
    const [address] = await freeAddresses(1);
    this.url = `http://${address}`;
    const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((kind) => `${kind}_temp_path ${kind};`);
    const config = `
      daemon off;
      master_process off;
      pid nginx.pid;
      events {}
      http {
        access_log off;
        ${temporary.join(" ")}
        server {
          listen ${address};
          location = /page { default_type text/html; return 200 "<!doctype html>"; }
          location / {
            if (-f ${this.#outageFile}) { return 404; }
            proxy_pass ${upstream};
          }
        }
      }`;
    writeFileSync(join(this.#directory, "nginx.conf"), config);
    const env = { PATH: `${process.env.PATH}${delimiter}/usr/sbin` };
    const flags = ["-p", this.#directory, "-c", "nginx.conf", "-e", "error.log"];
    this.#process = spawn("nginx", flags, { env, stdio: "inherit" });
    await once(this.#process, "spawn");
    await expect.poll(() => fetch(`${this.url}/page`).then(Boolean, () => false)).toBe(true);
  }

  /** During an outage, nginx responds to every call with its own 404. */
  setOutage(on: boolean): void {
    if (on) writeFileSync(this.#outageFile, "");
    else rmSync(this.#outageFile);
  }

  async stop(): Promise<void> {
    if (this.#process?.kill("SIGKILL")) await once(this.#process, "exit");
    rmSync(this.#directory, { recursive: true });
  }
}

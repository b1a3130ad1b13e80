import { join } from "node:path";
import { build, type Rolldown } from "vite";
import { root } from "./cluster.js";

/** Returns a script that puts the client's exports into the global `tapedeck`. */
export async function bundleClient(): Promise<string> {
  const entry = join(root, "web/client/src/index.ts");
  const [bundle] = (await build({
    logLevel: "error",
    build: { write: false, lib: { entry, name: "tapedeck", formats: ["iife"] } },
  })) as Rolldown.RolldownOutput[];
  return bundle.output[0].code;
}

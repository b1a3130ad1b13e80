import { fork, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "@playwright/test";
import { Cluster, exec, root } from "../../testing/cluster.js";

let cluster: Cluster;
let cwd: string;
let workload: ChildProcess | undefined;

test.describe.configure({ timeout: 600_000 });

test.beforeAll(async () => {
  test.setTimeout(300_000);
  cluster = new Cluster();
  cwd = join(cluster.directory, "project");
  cpSync(join(import.meta.dirname, "project"), cwd, { recursive: true });
  writeFileSync(join(cwd, "package.json"), '{"type": "module"}');
  const manual = readFileSync(join(root, "docs/guides/typescript-client.md"), "utf8");
  writeFileSync(join(cwd, "manual.ts"), [...manual.matchAll(/```ts\n(.*?)```/gs)].map(([, code]) => code).join("\n"));

  const web = join(root, "web");
  const packed = await exec("npm", ["pack", "--silent", "--workspace=client", `--pack-destination=${cwd}`], {
    cwd: web,
  });
  await exec("npm", ["install", "--prefer-offline", "--no-audit", "--ignore-scripts", `./${packed.stdout.trim()}`], {
    cwd,
  });
  const flags = [
    "--strict",
    "--skipLibCheck",
    "--module",
    "nodenext",
    "--types",
    "node",
    "--typeRoots",
    join(web, "node_modules/@types"),
  ];
  await exec(join(web, "node_modules/.bin/tsc"), [...flags, "workload.ts", "manual.ts"], { cwd }).catch((error) => {
    throw new Error(error.stdout);
  });
  await cluster.start(3);
});

test.afterAll(() => {
  workload?.kill();
  return cluster.stop();
});

test("the examples in the manual run", async () => {
  const file = join(cwd, "manual.js");
  writeFileSync(
    file,
    readFileSync(file, "utf8").replace(/http:\/\/127.0.0.1:707(\d)/g, (_, i) => cluster.urls[i]),
  );
  expect((await exec(process.execPath, [file], { env: {} })).stdout).toContain("0n ada { item: 'lamp' }");
});

test("the packed client publishes and consumes 100,000 messages while leaders are killed", async () => {
  const child = (workload = fork("workload.js", cluster.urls, { cwd, execArgv: [] }));
  const killed: string[] = [];
  child.on("message", async (id: string) => {
    killed.push(id);
    await cluster.kill(id);
    await cluster.startNode(id);
    child.send("restarted");
  });
  expect(await once(child, "exit")).toEqual([0, null]);
  expect(killed).toHaveLength(4);

  const { stdout, code = 0 } = await exec(join(root, "bin/tapedeck-sim"), ["check", "history.jsonl"], { cwd }).catch(
    (error) => error,
  );
  console.log(`killed ${killed}\n${stdout.replace(/.*no case.*\n/g, "")}`);
  if (code !== 0) await test.info().attach("history", { path: join(cwd, "history.jsonl") });
  expect(code).toBe(0);
  for (const verdict of ["lost write", "duplicate", "reordered", "unseen message", "key order"])
    expect(stdout).toMatch(new RegExp(`^ok +${verdict} `, "m"));
});

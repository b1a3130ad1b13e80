import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { deflateSync } from "node:zlib";
import { expect, test, type Page } from "@playwright/test";
import { preview, type PreviewServer } from "vite";

const path = (relative: string) => fileURLToPath(new URL(relative, import.meta.url));
const link = (scenario: string) => `${url}#scenario=${deflateSync(scenario).toString("base64url")}`;
const press = (page: Page, name: string) => page.getByRole("button", { name, exact: true }).click();
const tiny = "cluster seed=1 topic=t\n----\n";

async function expectStatus(page: Page, status: string) {
  await expect(page.locator("#status")).toHaveText(status, { timeout: 80_000 });
}

let server: PreviewServer;
let url: string;
let problems: string[];

test.beforeAll(async () => {
  server = await preview({ root: path(".."), base: "/any/directory/", preview: { port: 0 } });
  url = server.resolvedUrls!.local[0]!;
});
test.afterAll(() => server.close());

// Every test also fails on a request to another host, a policy violation, an exception or a dialog.
test.beforeEach(async ({ context }) => {
  problems = [];
  await context.route(
    (target) => !target.href.startsWith(url),
    (route) => {
      problems.push(route.request().url());
      return route.abort();
    },
  );
  context.on("console", (message) => message.type() === "error" && problems.push(message.text()));
  context.on("weberror", (error) => problems.push(error.error().message));
  context.on("dialog", (dialog) => {
    problems.push(dialog.message());
    return dialog.dismiss();
  });
});
test.afterEach(() => expect(problems).toEqual([]));

test("seeds have the same trace hash in the browser and natively", async ({ page }, info) => {
  test.slow();
  const more = process.env.ALL_SEEDS ? ["1", "2", "3"] : [];
  for (const seed of [...more, "18446744073709551615", "7"]) {
    await page.goto(`${url}#seed=${seed}`);
    const { stdout } = await promisify(execFile)(path("../../../bin/tapedeck-sim"), ["run", "--seed", seed]);
    await expect(page.frameLocator("iframe").locator("#title")).toHaveText(`Seed ${seed}`, { timeout: 120_000 });
    await expectStatus(page, "passed");
    const [hash] = /[0-9a-f]{16}/.exec(await page.locator("#detail").innerText())!;
    expect(stdout).toContain(hash);
  }
  await page.screenshot({ path: info.outputPath("seed.png") });
  await press(page, "Edit as a scenario");
  await expect(page.getByLabel("Scenario text")).toHaveValue(/^swarm seed=7 /m);
  await expectStatus(page, "passed");
});

test("a shared scenario gives the same run, and its HTML stays text", async ({ page, context }) => {
  const html = "</script></textarea><img/src=x/onerror=alert(1)>{{data}}ü";
  const scenario = `# ${html}\ncluster seed=1 topic=t\npublish t payload=${html} client=${html}\nfetch t/0\ncheck\n----\n`;
  await context.grantPermissions(["clipboard-read", "clipboard-write"]);
  await page.goto(link(tiny));
  await expectStatus(page, "finished without a check");
  await page.getByLabel("Scenario text").fill(scenario);
  await page.keyboard.press("Control+Enter");
  await expectStatus(page, "unexpected output");
  const detail = await page.locator("#detail").innerText();
  expect(detail).toContain(html);
  await press(page, "Copy link");
  await expect(page.locator("#share")).toHaveText("Copied");
  const copied = await page.evaluate(() => navigator.clipboard.readText());

  const other = await context.newPage();
  await other.goto(copied);
  await expectStatus(other, "unexpected output");
  await expect(other.locator("#detail")).toHaveText(detail);
  await expect(other.getByLabel("Scenario text")).toHaveValue(scenario);
  await expect(other.frameLocator("iframe").locator("#options")).toContainText(html);
  for (const frame of other.frames()) await expect(frame.locator("img")).toHaveCount(0);
  await press(other, "Accept the actual output");
  await expectStatus(other, "passed");
  await other.goBack();
  await expect(other.getByLabel("Scenario text")).toHaveValue(scenario);
});

test("the examples run, a violation is selected, and inline scripts are blocked", async ({ page }, info) => {
  await page.goto(link(tiny));
  await page.getByLabel("Example").selectOption({ label: "A leader crashes" });
  await expectStatus(page, "passed");
  const timeline = page.frameLocator("iframe");
  await expect(timeline.locator("#legend")).toContainText("crash");
  await expect(timeline.getByLabel("Packets", { exact: true })).not.toBeChecked();
  await page.screenshot({ path: info.outputPath("scenario.png") });

  await page.emulateMedia({ colorScheme: "dark" });
  await page.getByLabel("Example").selectOption({ label: "The only disk is lost" });
  await expect(page.locator("#status")).toContainText("safety");
  await expect(timeline.locator("#details")).toContainText("verdict");
  await page.screenshot({ path: info.outputPath("violation.png") });

  expect(problems).toEqual([]);
  for (const frame of page.frames()) {
    const ran = await frame.evaluate(() => {
      document.body.append(Object.assign(document.createElement("script"), { text: "window.ran = true" }));
      return "ran" in window;
    });
    expect(ran).toBe(false);
  }
  await page.close();
  problems = problems.filter((text) => !text.includes("Content Security Policy"));
});

test("a long run can be stopped, and bad input is explained", async ({ page }) => {
  await page.goto(link(`cluster seed=1\n${"run 1h\n".repeat(1000)}----\n`));
  await expect.poll(() => page.workers().length).toBe(1);
  await press(page, "Stop");
  await expectStatus(page, "stopped");
  await expect.poll(() => page.workers().length).toBe(0);

  for (const [address, message] of [
    [`${url}#seed=18446744073709551616`, "whole number"],
    [link(tiny).slice(0, -5), "link is incomplete"],
    [link("cluster seed=1\npublsh t\n----\n"), "did you mean publish"],
    [link("#".repeat(10_000_000)), "larger than 256 KiB"],
    [link(`cluster seed=1 topic=t\npublish t count=10000 payload=${"x".repeat(200_000)}\n----\n`), "1 GiB of memory"],
  ] as const) {
    await page.goto(address);
    await expect(page.locator("#detail")).toContainText(message, { timeout: 60_000 });
  }
  await page.getByLabel("Scenario text").fill(tiny);
  await press(page, "Run");
  await expectStatus(page, "finished without a check");
});

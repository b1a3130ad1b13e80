import { join } from "node:path";
import { test as base, expect, type Page } from "@playwright/test";

/** Fails a test on an uncaught exception, a policy violation or a request to another origin. */
export const test = base.extend({
  page: async ({ page }, use) => {
    const problems: string[] = [];
    const origins = new Set<string>();
    page.on("pageerror", (error) => problems.push(error.message));
    page.on("console", (message) => {
      if (message.type() === "error" && !message.text().startsWith("Failed to load resource"))
        problems.push(message.text());
    });
    page.on("request", (request) => origins.add(new URL(request.url()).origin));
    await use(page);
    expect(problems).toEqual([]);
    expect(origins.size).toBe(1);
  },
});

/** Saves a screenshot if the environment variable SCREENSHOTS names a directory. */
export async function screenshot(page: Page, name: string, fullPage = false): Promise<void> {
  if (!process.env.SCREENSHOTS) return;
  await expect(page.getByRole("progressbar").or(page.getByText("…", { exact: true }))).toHaveCount(0);
  await page.screenshot({ path: join(process.env.SCREENSHOTS, `${name}.png`), fullPage });
}

/** Fails if something scrolls sideways, or if a line ends inside a word. */
export async function expectToFit(page: Page): Promise<void> {
  const problems = await page.evaluate(async () => {
    // A chart takes the width of a resized window only in the next frame.
    await new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve)));
    const found = [...document.querySelectorAll("html, .scroll, .card, dialog, dialog .body")]
      .filter((element) => element.scrollWidth > element.clientWidth)
      .map((element) => `${element.tagName}.${element.className} scrolls sideways`);
    const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    const word = document.createRange();
    while (texts.nextNode()) {
      for (const { 0: text, index } of texts.currentNode.textContent!.matchAll(/[a-z]+/gi)) {
        word.setStart(texts.currentNode, index);
        word.setEnd(texts.currentNode, index + text.length);
        if (new Set([...word.getClientRects()].map(({ top }) => top)).size > 1)
          found.push(`"${text}" is split in "${texts.currentNode.textContent}"`);
      }
    }
    return found;
  });
  expect.soft(problems, page.url()).toEqual([]);
}

export async function expectBothWidths(page: Page, name: string) {
  for (const width of [375, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    await screenshot(page, `${width}-${name}`, true);
    await expectToFit(page);
  }
}

export const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true }).last();
export const rows = (page: Page) => page.locator("tbody tr");
export const alarms = (page: Page) => page.getByRole("region", { name: "Alarms" }).getByRole("listitem");
export const stat = (page: Page, name: string) => page.locator(`dt:text-is("${name}") + dd`);

/** Opens a dialog and fills in its fields by label. */
export async function fillDialog(page: Page, opener: string, fields: Record<string, string> = {}): Promise<void> {
  await button(page, opener).click();
  for (const [label, value] of Object.entries(fields))
    await page.getByRole("dialog").getByLabel(label, { exact: true }).fill(value);
}

// Saves images of console pages for tools/incidenttest. It answers each line "URL FILE" of its input with "ok".

import { createInterface } from "node:readline";
import { chromium } from "@playwright/test";
import config from "../playwright.config.js";

const { launchOptions, viewport, locale, timezoneId } = config.use!;
const browser = await chromium.launch(launchOptions);
const page = await browser.newPage({ viewport, locale, timezoneId });
page.setDefaultTimeout(60_000);

for await (const line of createInterface({ input: process.stdin })) {
  const [url = "", ...file] = line.split(" ");
  await page.goto(url);
  await page.getByRole("table").first().waitFor();
  await page.getByRole("progressbar").first().waitFor({ state: "hidden" });
  await page.screenshot({ path: file.join(" "), fullPage: true });
  console.log("ok");
}
await browser.close();

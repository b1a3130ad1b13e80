import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { defineConfig } from "vite";

// The frame with the run page inherits this page's policy, which therefore allows its one script and style.
function runPageHash(name: string): string {
  const source = readFileSync(new URL(`../../internal/testkit/viewer/${name}`, import.meta.url), "utf8");
  return `'sha256-${createHash("sha256").update(source.replaceAll("\r\n", "\n")).digest("base64")}'`;
}

const policy = [
  "default-src 'none'",
  `script-src 'self' 'wasm-unsafe-eval' ${runPageHash("page.js")}`,
  `style-src 'self' ${runPageHash("page.css")}`,
  "connect-src 'self'",
  "img-src data:",
  "base-uri 'none'",
  "form-action 'none'",
].join("; ");

export default defineConfig({
  base: "./",
  preview: { host: "127.0.0.1", port: 7079 },
  build: { reportCompressedSize: false },
  plugins: [{ name: "content-security-policy", transformIndexHtml: (html) => html.replace("{{policy}}", policy) }],
});

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "@playwright/test";

test("the pages do not import each other in a circle", () => {
  const directory = join(import.meta.dirname, "../src/pages");
  const visit = (path: string[]): void => {
    const source = readFileSync(join(directory, path.at(-1)!), "utf8");
    for (const [, name] of source.matchAll(/from "\.\/(\w+)"/g)) {
      expect(path, `${path.at(-1)} imports ${name}`).not.toContain(`${name}.tsx`);
      visit([...path, `${name}.tsx`]);
    }
  };
  for (const page of readdirSync(directory)) visit([page]);
});

// The tests on the page docs/use/testing.md run here, as they stand there.

import * as vitest from "vitest";
import * as client from "../../../client/index.ts";
import * as testing from "../../../testing/index.ts";
import { blocksOfPage, read } from "./code-blocks.ts";
import { runBlock } from "./run-block.ts";

const PAGE = "docs/use/testing.md";
const modules: Record<string, object> = { vitest, "halo-cache": client, "halo-cache/testing": testing };

for (const { language, code, line } of blocksOfPage(PAGE, read(PAGE))) {
  // A mock of a module works only in a file that Vitest loads itself.
  if (language !== "ts" || code.includes("vi.mock(")) continue;
  // test/package/package.test.ts runs the files for Cloudflare's Vitest plugin.
  if (/from "@?cloudflare/.test(code)) continue;
  const source = /^\/\/ (src\/\w+)\.ts\n/.exec(code)?.[1];
  if (source !== undefined) modules[`../${source}`] = { default: await runBlock(code, modules, {}) };
  else vitest.describe(`${PAGE}:${line}`, async () => void (await runBlock(code, modules, {})));
}

vitest.test("without rules, an anonymous namespace keeps to its share", async () => {
  const visitors = testing.createTestHalo({ namespace: "anon" });
  const written = 40;
  for (let at = 0; at < written; at++) await visitors.set(`${at}`, new Uint8Array(1_000_000), client.bytes);
  vitest.expect(await visitors.count()).toBeLessThan(written);
});

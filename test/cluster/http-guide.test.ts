// The first example of docs/use/responses.md, in workerd and without any binding but those of Halo's objects.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { build } from "esbuild";
import { expect, onTestFinished, test } from "vitest";
import { buildConsole } from "../../console/build.ts";
import { WORKER_BUILD } from "../../tools/local/build.ts";
import { projectRoot } from "../../tools/local/project.ts";
import { blocksOfPage, read } from "../system/docs/code-blocks.ts";
import { startApplication } from "./support/application.ts";

const PAGE = "docs/use/responses.md";

test("the guide begins with an entry file whose second request is a hit", async () => {
  const blocks = blocksOfPage(PAGE, read(PAGE));
  const [contents = "", shown = ""] = ["ts", "text"].map((name) => blocks.find((one) => one.language === name)?.code);
  const directory = await mkdtemp(path.join(tmpdir(), "halo-test-"));
  onTestFinished(() => rm(directory, { recursive: true }));
  const outfile = path.join(directory, "worker.mjs");
  await buildConsole();
  await build({ ...WORKER_BUILD, stdin: { contents, loader: "ts", resolveDir: projectRoot }, outfile });
  const url = await startApplication(outfile);

  const withoutTimes = (text: string) => text.replaceAll(/\d{13}|(?<=ttl=)\d+/g, "");
  let attempt = 0;
  // The example has the default timeouts, so a slow machine may bypass the cache. Each attempt has a URL of its own.
  const requestTwice = async () => {
    const target = `${url}/?${attempt++}`;
    let printed = "";
    for (let count = 0; count < 2; count++) {
      const response = await fetch(target);
      printed += `${await response.text()} ${response.headers.get("Cache-Status")}\n`;
    }
    return withoutTimes(printed);
  };
  await expect.poll(requestTwice).toBe(withoutTimes(shown));
});

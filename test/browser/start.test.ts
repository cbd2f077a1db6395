// The first minute of a new user: `npm start` in a terminal, its link in a browser, and one key that kills the leader.

import type { Browser } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { LONG_TIMEOUTS, TIMEOUT_MS } from "../support/real-time.ts";
import { launchChromium } from "./support/chromium.ts";
import { showView } from "./support/console-page.ts";
import { type Started, startInTerminal } from "./support/start-in-terminal.ts";

let browser: Browser;
let started: Started;

beforeAll(async () => {
  browser = await launchChromium();
  started = await startInTerminal({ HALO_DEADLINE_MS: LONG_TIMEOUTS.HALO_DEADLINE_MS });
});

afterAll(async () => {
  await browser?.close();
  await started?.close();
});

test("the terminal and the console show the election, the pause, the lost writes and the replica's return", async () => {
  const { terminal, url, link } = started;
  const page = await browser.newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  await page.goto(link);
  const panel = page.getByRole("region", { name: "Sample traffic" });
  await panel.getByText("press t to start sample traffic").waitFor();

  terminal.type("t");
  await terminal.untilOutput(/Acknowledged writes: [1-9]/);
  // A second kill during a failover would leave no majority, and the failover needs the traffic.
  terminal.type("kkt");
  const [, killed] = await terminal.untilOutput(/Killed the process (weur-\d), which was the leader of shard/);
  const [, elected] = await terminal.untilOutput(/(weur-\d) was elected leader of shard/);
  expect(elected).not.toBe(killed);
  const back = `${killed} is back, and has caught up`;
  const [result = ""] = await terminal.untilOutput(/Longest pause: [\d,]+ ms\. Lost writes: 0 of [\d,]{3,}\./);
  expect(terminal.output).toContain(back);
  expect(terminal.output.match(/Killed the process|Stopped the sample/g)).toHaveLength(1);
  for (const text of [`Killed the process ${killed}`, `${elected} was elected`, back, result])
    await panel.getByText(text).waitFor();

  const token = /Token +(\S+)/.exec(terminal.output)?.[1] ?? "";
  expect(link).not.toContain(token);
  const inDefaultNamespace = await fetch(`${url}/v1/count`, { headers: { Authorization: `Bearer ${token}` } });
  expect(await inDefaultNamespace.json()).toEqual({ count: 0 });
});

test("without options, the cluster has four shards, and the console can resize it", async () => {
  const page = await browser.newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  await page.goto(started.link);
  await showView(page, "Shards");
  await page.getByText("4 shards, 12 replicas").waitFor();
  await page.getByRole("button", { name: "Resize" }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Shards", { exact: true }).fill("5");
  await dialog.getByRole("button", { name: "Preview" }).click();
  await dialog.getByRole("button", { name: "Resize" }).click();
  await page.getByText("5 shards, 15 replicas").waitFor();
  await page.close();
});

test("Ctrl-C in the middle of a failover stops every process, and ends the link", async () => {
  const { terminal, url, link } = started;
  await terminal.untilOutput(/Lost writes[\s\S]*\[k\] kill the leader/);
  terminal.type("k");
  await terminal.untilOutput(/Killed the process[\s\S]*Killed the process/);
  terminal.type("\x03");
  expect(await terminal.untilEnd()).toBe(0);
  expect(terminal.output).toContain("Stopped. The data is kept");
  expect(terminal.output).not.toContain("did not finish");
  for (const address of [url, link]) await expect(fetch(address)).rejects.toThrow();
});

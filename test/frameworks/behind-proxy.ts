// The Next.js example behind Halo's proxy, visited by a real browser.

import { strict as assert } from "node:assert";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import type { Browser } from "playwright-core";
import { type LocalCluster, startLocal } from "../../tools/local/local.ts";
import { untilAllAnswer } from "../../tools/local/status.ts";
import { newToken } from "../../tools/local/token.ts";
import { launchChromium } from "../browser/support/chromium.ts";

const TIMEOUT_MS = 60_000;
/** React marks the elements that it has hydrated. Before that, a click submits the form as plain HTML. */
const IS_HYDRATED = 'Object.keys(document.querySelector("form")).some((key) => key.startsWith("__react"))';

/** Starts a proxy in front of `origin`, and checks that the Server Action works through it. */
export async function visitBehindProxy(origin: string): Promise<void> {
  const persistTo = await mkdtemp(path.join(tmpdir(), "halo-proxy-"));
  let proxy: LocalCluster | undefined;
  let browser: Browser | undefined;
  try {
    proxy = await startLocal({ shards: 1, persistTo, token: newToken(), vars: { HALO_ORIGIN: origin } });
    await untilAllAnswer(proxy, TIMEOUT_MS);
    browser = await launchChromium();
    // Another host name than the origin's, as in production.
    const site = proxy.url.replace("127.0.0.1", "localhost");
    await submitName(browser, site, "Ada", true);
    await submitName(browser, site, "Bob", false);
  } finally {
    await browser?.close();
    await proxy?.stop();
    await rm(persistTo, { recursive: true, force: true });
  }
}

/** Each call is a new visitor, who must not get the page of an earlier one. */
async function submitName(browser: Browser, site: string, name: string, javaScriptEnabled: boolean): Promise<void> {
  const page = await (await browser.newContext({ javaScriptEnabled })).newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  const first = await page.goto(`${site}/greeting`);
  assert.match(first?.headers()["cache-status"] ?? "", /halo/i);
  assert.equal(await page.textContent("output"), "Hello, guest");
  if (javaScriptEnabled) await page.waitForFunction(IS_HYDRATED);
  await page.getByLabel("Name").fill(name);
  const [response] = await Promise.all([
    page.waitForResponse((each) => each.request().method() === "POST"),
    page.getByRole("button").click(),
  ]);
  assert.ok(response.status() < 400, `the Server Action answered ${response.status()}`);
  assert.equal("next-action" in response.request().headers(), javaScriptEnabled);
  await page.getByText(`Hello, ${name}`).waitFor();
  await page.waitForURL((url) => url.origin === site && url.searchParams.has("saved"));
}

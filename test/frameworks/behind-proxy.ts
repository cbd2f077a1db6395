// Puts an application behind Halo's proxy, where a real browser visits it. The visit here is that of the Next.js example.

import { strict as assert } from "node:assert";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import type { Browser, Page } from "playwright-core";
import { type LocalCluster, startLocal } from "../../tools/local/local.ts";
import { untilAllAnswer } from "../../tools/local/status.ts";
import { newToken } from "../../tools/local/token.ts";
import { launchChromium } from "../browser/support/chromium.ts";

const TIMEOUT_MS = 60_000;
/** React marks the elements that it has hydrated. Before that, a click submits the form as plain HTML. */
const IS_HYDRATED = 'Object.keys(document.querySelector("form")).some((key) => key.startsWith("__react"))';

export interface Proxied {
  readonly browser: Browser;
  readonly cluster: LocalCluster;
  /** The public URL, without a path. */
  readonly site: string;
}

/** Runs `visit` with a browser, and with a proxy in front of `origin`. */
export async function withProxy(origin: string, visit: (proxied: Proxied) => Promise<void>): Promise<void> {
  const persistTo = await mkdtemp(path.join(tmpdir(), "halo-proxy-"));
  let proxy: LocalCluster | undefined;
  let browser: Browser | undefined;
  try {
    proxy = await startLocal({ shards: 1, persistTo, token: newToken(), vars: { HALO_ORIGIN: origin } });
    await untilAllAnswer(proxy, TIMEOUT_MS);
    browser = await launchChromium();
    // Another host name than the origin's, as in production.
    await visit({ browser, cluster: proxy, site: proxy.url.replace("127.0.0.1", "localhost") });
  } finally {
    await browser?.close();
    await proxy?.stop();
    await rm(persistTo, { recursive: true, force: true });
  }
}

/** Returns a page that shares neither cookies nor the browser's cache with any other. */
export async function newVisitor({ browser }: Proxied, javaScriptEnabled = true): Promise<Page> {
  const page = await (await browser.newContext({ javaScriptEnabled })).newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  return page;
}

/** Checks that the Server Action of the Next.js example at `origin` works through the proxy. */
export async function visitBehindProxy(origin: string): Promise<void> {
  await withProxy(origin, async (proxied) => {
    await submitName(proxied, "Ada", true);
    await submitName(proxied, "Bob", false);
  });
}

/** Each call is a new visitor, who must not get the page of an earlier one. */
async function submitName(proxied: Proxied, name: string, javaScriptEnabled: boolean): Promise<void> {
  const { site } = proxied;
  const page = await newVisitor(proxied, javaScriptEnabled);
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

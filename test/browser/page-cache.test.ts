// The Hono middleware and the proxy in workerd, with the requests that a real browser sends.

import type { Browser } from "playwright-core";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { PROXY_NAMESPACE } from "../../common/keys/keyspace.ts";
import { buildWorker } from "../../tools/local/build.ts";
import { startOrigin } from "../../tools/local/origin.ts";
import { startApplication } from "../cluster/support/application.ts";
import { clientOf, startCluster } from "../cluster/support/cluster.ts";
import { TIMEOUT_MS } from "../support/real-time.ts";
import { launchChromium } from "./support/chromium.ts";

let browser: Browser;

beforeAll(async () => {
  browser = await launchChromium();
});

afterAll(() => browser?.close());

interface Site {
  readonly url: string;
  softPurge(): Promise<unknown>;
}

async function startMiddleware(origin: string): Promise<Site> {
  const url = await startApplication(await buildWorker("test/cluster/support/entrypoint/pages.ts"), { ORIGIN: origin });
  return { url, softPurge: async () => expect((await fetch(`${url}/purge`, { method: "POST" })).status).toBe(204) };
}

async function startProxy(origin: string): Promise<Site> {
  // A slow cache must not make the proxy ask the origin.
  const cluster = await startCluster({ replicas: 1, vars: { HALO_ORIGIN: origin, HALO_ORIGIN_FALLBACK_MS: "30000" } });
  onTestFinished(() => cluster.stop());
  const halo = clientOf(cluster, { namespace: PROXY_NAMESPACE });
  return { url: cluster.url, softPurge: () => halo.purge({ tags: ["pages"], soft: true }) };
}

/** Starts an origin whose page shows the language and the number of the render. */
async function startPages() {
  const state = { renders: 0, isDown: false };
  const origin = await startOrigin(({ headers }, response) => {
    if (state.isDown) return void response.writeHead(521).end("Web server is down");
    const render = ++state.renders;
    response.writeHead(200, {
      "Content-Type": "text/html",
      // The browser asks at each visit, so its own cache hides nothing.
      "Cache-Control": "no-cache",
      "CDN-Cache-Control": "max-age=3600, stale-if-error=3600",
      "Cache-Tag": "pages",
      ETag: `"${render}"`,
      Vary: "Accept-Language",
    });
    response.end(`<link rel="icon" href="data:,">${headers["accept-language"]?.slice(0, 2)} ${render}`);
  });
  onTestFinished(() => origin.stop());
  return { ...origin, state };
}

/** Opens a tab. Each action returns the text of the page, and the `Cache-Control` with which the browser asked for it. */
async function openTab({ url }: Site, locale: string) {
  const context = await browser.newContext({ locale });
  onTestFinished(() => context.close());
  const page = await context.newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  const devtools = await context.newCDPSession(page);
  const load = async (action: () => Promise<unknown>) => {
    const [request] = await Promise.all([page.waitForRequest(`${url}/page`), page.waitForEvent("load"), action()]);
    return { text: await page.textContent("body"), sent: await request.headerValue("Cache-Control") };
  };
  return {
    visit: async () => {
      await page.goto("about:blank");
      return await load(() => page.goto(`${url}/page`));
    },
    reload: () => load(() => page.reload()),
    hardReload: () => load(() => devtools.send("Page.reload", { ignoreCache: true })),
  };
}

test.for([
  { through: "the Hono middleware", start: startMiddleware },
  { through: "the proxy", start: startProxy },
])("$through: only a purge renews a page, and it survives its origin", async ({ start }) => {
  const origin = await startPages();
  const site = await start(origin.url);
  const [english, german] = [await openTab(site, "en-GB"), await openTab(site, "de-DE")];
  const hardReloadBoth = async () => [(await english.hardReload()).text, (await german.hardReload()).text];

  expect(await english.visit()).toEqual({ text: "en 1", sent: null });
  expect(await english.reload()).toEqual({ text: "en 1", sent: "max-age=0" });
  expect(await english.hardReload()).toEqual({ text: "en 1", sent: "no-cache" });
  expect((await english.visit()).text).toBe("en 1");

  expect((await german.visit()).text).toBe("de 2");
  expect(await hardReloadBoth()).toEqual(["en 1", "de 2"]);

  // Cloudflare reports a dead origin with a status such as 521.
  await site.softPurge();
  origin.state.isDown = true;
  expect((await german.reload()).text).toBe("de 2");
  expect(await hardReloadBoth()).toEqual(["en 1", "de 2"]);

  // The cache asks the origin again after a pause.
  origin.state.isDown = false;
  await expect.poll(async () => (await german.reload()).text).toBe("de 3");
  await expect.poll(async () => (await english.reload()).text).toBe("en 4");
  expect(await hardReloadBoth()).toEqual(["en 4", "de 3"]);

  // Local workerd reports a dead origin with an error.
  await site.softPurge();
  origin.stop();
  expect(await hardReloadBoth()).toEqual(["en 4", "de 3"]);
  expect(origin.state.renders).toBe(4);
});

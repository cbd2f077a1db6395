// `npx node test/browser/screenshots.ts`: retakes the console screenshot in docs/operate/images/, from a real cluster.
// Run it after changing the console.

import { mkdir, writeFile } from "node:fs/promises";
import path from "node:path";
import type { Browser, BrowserContextOptions, Page } from "playwright-core";
import { projectRoot } from "../../tools/local/project.ts";
import { type RegionCluster, startRegionCluster } from "../../tools/local/supervisor.ts";
import { newToken } from "../../tools/local/token.ts";
import { readCities, storeRecords } from "../chaos/failover/data-set.ts";
import { launchChromium } from "./support/chromium.ts";
import { openSignedIn, showView } from "./support/console-page.ts";

const FOLDER = path.join(projectRoot, "docs", "operate", "images");
const WEBP_QUALITY = 82;
const CITIES = 600;
const DARK: BrowserContextOptions = { viewport: { width: 1280, height: 800 }, colorScheme: "dark" };

async function save(page: Page, name: string): Promise<void> {
  const session = await page.context().newCDPSession(page);
  const { data } = await session.send("Page.captureScreenshot", { format: "webp", quality: WEBP_QUALITY });
  const picture = Buffer.from(data, "base64");
  await writeFile(path.join(FOLDER, `${name}.webp`), picture);
  console.log(`docs/operate/images/${name}.webp: ${Math.round(picture.length / 1_000)} kB`);
}

async function take(browser: Browser, cluster: RegionCluster): Promise<void> {
  const dark = await openSignedIn(browser, cluster, DARK);
  await showView(dark.page, "Shards");
  await dark.page.getByRole("button", { name: "Resize" }).click();
  const dialog = dark.page.getByRole("dialog");
  await dialog.getByLabel("Shards", { exact: true }).fill("5");
  await dialog.getByRole("button", { name: "Preview" }).click();
  await dialog.getByTestId("plan").waitFor();
  await save(dark.page, "console-plan");
}

await mkdir(FOLDER, { recursive: true });
const browser = await launchChromium();
const cluster = await startRegionCluster({ placement: "spread", shards: "4-8", token: newToken() });
try {
  const cities = await readCities(CITIES);
  const { url, token } = cluster;
  await storeRecords({ url, token }, cities);
  await take(browser, cluster);
} finally {
  await cluster.stop();
  await browser.close();
}

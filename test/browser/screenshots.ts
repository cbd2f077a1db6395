// `npx node test/browser/screenshots.ts`: retakes the console screenshots in docs/operate/images/, from a real cluster
// under load. Run it after changing the console.

import { mkdir, writeFile } from "node:fs/promises";
import path from "node:path";
import type { Browser, BrowserContextOptions, Page } from "playwright-core";
import { projectRoot } from "../../tools/local/project.ts";
import { type RegionCluster, startRegionCluster } from "../../tools/local/supervisor.ts";
import { newToken } from "../../tools/local/token.ts";
import { pause, until } from "../../tools/local/until.ts";
import { readCities, storeRecords } from "../chaos/failover/data-set.ts";
import { launchChromium } from "./support/chromium.ts";
import { openSignedIn, showView } from "./support/console-page.ts";

const FOLDER = path.join(projectRoot, "docs", "operate", "images");
const WEBP_QUALITY = 82;
const CITIES = 600;
const LOAD_LOOPS = 6;
/** Of a loop, between two requests. */
const PAUSE_MS = 15;
/** Seconds of a chart: enough for its lines to have a shape. */
const DRAWN_S = 45;
const WAIT_MS = 180_000;

const WIDE: BrowserContextOptions = { viewport: { width: 1280, height: 800 }, colorScheme: "light" };
const DARK: BrowserContextOptions = { ...WIDE, colorScheme: "dark" };

class Load {
  #isOver = false;
  readonly #loops: readonly Promise<void>[];

  constructor(cluster: RegionCluster, keys: readonly string[]) {
    this.#loops = Array.from({ length: LOAD_LOOPS }, (_, at) => this.#run(cluster, keys, at));
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#loops);
  }

  async #run({ url, token }: RegionCluster, keys: readonly string[], loop: number): Promise<void> {
    for (let turn = loop; !this.#isOver; turn++) {
      // One key in four requests: it is to be seen among the hot ones.
      const key = keys[turn % 4 === 0 ? 7 : (turn * 31) % keys.length] ?? "";
      const isWrite = turn % 5 === 1;
      const reply = await fetch(`${url}/v1/kv/${encodeURIComponent(key)}`, {
        method: isWrite ? "PUT" : "GET",
        headers: { Authorization: `Bearer ${token}`, ...(isWrite ? HEADERS : {}) },
        ...(isWrite ? { body: JSON.stringify({ name: key, turn }) } : {}),
      });
      await reply.arrayBuffer();
      await pause(PAUSE_MS);
    }
  }
}

const HEADERS = { "Content-Type": "application/json", "Cache-Tag": "cities, geo", "Cache-Control": "max-age=86400" };

async function save(page: Page, name: string): Promise<void> {
  const session = await page.context().newCDPSession(page);
  const { data } = await session.send("Page.captureScreenshot", { format: "webp", quality: WEBP_QUALITY });
  const picture = Buffer.from(data, "base64");
  await writeFile(path.join(FOLDER, `${name}.webp`), picture);
  console.log(`docs/operate/images/${name}.webp: ${Math.round(picture.length / 1_000)} kB`);
}

async function untilDrawn(page: Page): Promise<void> {
  const drawn = async () => {
    const times = await page.locator(".chart-table").first().locator("tbody th").allTextContents();
    return secondsOfDay(times.at(-1)) - secondsOfDay(times[0]) >= DRAWN_S;
  };
  await until("the chart has its lines", drawn, { timeoutMs: WAIT_MS, everyMs: 500 });
}

function secondsOfDay(time = "0:0:0"): number {
  return time.split(":").reduce((sum, part) => 60 * sum + Number(part), 0);
}

async function take(browser: Browser, cluster: RegionCluster): Promise<void> {
  const wide = await openSignedIn(browser, cluster, WIDE);
  const dark = await openSignedIn(browser, cluster, DARK);
  await untilDrawn(wide.page);
  await save(wide.page, "console-overview");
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
  const load = new Load(
    cluster,
    cities.map(({ key }) => key),
  );
  try {
    await take(browser, cluster);
  } finally {
    await load.stop();
  }
} finally {
  await cluster.stop();
  await browser.close();
}

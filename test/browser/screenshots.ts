// `npx node test/browser/screenshots.ts`: retakes the screenshots in docs/operate/images/, from real clusters. Run it on an
// idle machine after changing the console or the output of `npm start`.

import { mkdir, writeFile } from "node:fs/promises";
import path from "node:path";
import { stripVTControlCharacters } from "node:util";
import type { Browser, BrowserContextOptions, Page } from "playwright-core";
import { projectRoot } from "../../tools/local/project.ts";
import { type RegionCluster, startRegionCluster } from "../../tools/local/supervisor.ts";
import { newToken } from "../../tools/local/token.ts";
import { readCities, storeRecords } from "../chaos/failover/data-set.ts";
import { launchChromium } from "./support/chromium.ts";
import { openSignedIn, showView } from "./support/console-page.ts";
import { startInTerminal } from "./support/start-in-terminal.ts";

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

async function takePlan(browser: Browser, cluster: RegionCluster): Promise<void> {
  await storeRecords({ url: cluster.url, token: cluster.token }, await readCities(CITIES));
  const dark = await openSignedIn(browser, cluster, DARK);
  await showView(dark.page, "Shards");
  await dark.page.getByRole("button", { name: "Resize" }).click();
  const dialog = dark.page.getByRole("dialog");
  await dialog.getByLabel("Shards", { exact: true }).fill("5");
  await dialog.getByRole("button", { name: "Preview" }).click();
  await dialog.getByTestId("plan").waitFor();
  await save(dark.page, "console-plan");
}

/** Takes the terminal of `npm start` and its console at the end of a failover, one above the other. */
async function takeFailover(browser: Browser): Promise<void> {
  const { terminal, link, close } = await startInTerminal();
  try {
    const page = await browser.newPage({ ...DARK, viewport: { width: 1440, height: 860 } });
    await page.goto(link);
    await page.getByText("press t to start").waitFor();
    terminal.type("k");
    await page.getByText("Lost writes: ").waitFor({ timeout: 60_000 });
    const consolePicture = (await page.screenshot()).toString("base64");
    // The lines before the first step have the tokens.
    const lines = screenOf(terminal.output).filter((line) => !/Console|Token|URL|curl|Ctrl-C/.test(line));
    await page.goto("about:blank");
    await page.setContent(`<body style="margin: 0; background: #000">
      <pre style="margin: 0; padding: 16px 20px; color: #e6e6e6; font: 18px/1.4 monospace"></pre>
      <img style="display: block; width: 100%" src="data:image/png;base64,${consolePicture}">`);
    const text = lines
      .join("\n")
      .replaceAll(/\n{3,}/g, "\n\n")
      .replace(/, data in .*/, "")
      .trim();
    await page.locator("pre").evaluate((pre, shown) => pre.append(shown), `$ npm start\n${text}`);
    const { height = 0 } = (await page.locator("body").boundingBox()) ?? {};
    await page.setViewportSize({ width: 1440, height: Math.floor(height) });
    await save(page, "failover");
  } finally {
    await close();
  }
}

/** Returns the lines that a terminal shows after this output, which moves the cursor up only to erase lines. */
function screenOf(output: string): string[] {
  const lines: string[] = [];
  for (const line of output.split("\r\n")) {
    const [, erased = "0"] = /\[(\d+)A/.exec(line) ?? [];
    lines.length -= Number(erased);
    lines.push(stripVTControlCharacters(line));
  }
  return lines;
}

await mkdir(FOLDER, { recursive: true });
const browser = await launchChromium();
try {
  await takeFailover(browser);
  const cluster = await startRegionCluster({ placement: "spread", shards: "4-8", token: newToken() });
  await takePlan(browser, cluster).finally(() => cluster.stop());
} finally {
  await browser.close();
}

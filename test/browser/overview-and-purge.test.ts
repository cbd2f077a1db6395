// The overview gives the verdict of `status`, and a purge removes what its dialog has listed.

import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from "vitest";
import { healthOf } from "../../cli/health.ts";
import { verdictOf } from "../../worker/admin/verdict.ts";
import { clientOf, startCluster } from "../cluster/support/cluster.ts";
import type { TemporaryCluster } from "../support/temporary-cluster.ts";
import { clusterView, replicaView, shardView } from "../unit/cli/view.ts";
import { launchChromium } from "./support/chromium.ts";
import { openConsole, openKey, searchKeys, showView, signIn } from "./support/console-page.ts";

let browser: Browser;
let cluster: TemporaryCluster;
let page: Page;

beforeAll(async () => {
  [browser, cluster] = await Promise.all([launchChromium(), startCluster({ replicas: 1 })]);
});

beforeEach(async () => {
  ({ page } = await openConsole(browser, cluster));
});

afterEach(() => page.context().close());

afterAll(async () => {
  await browser?.close();
  await cluster?.stop();
});

test("the overview shows the verdict of `status` with its reasons, and counts the shards by it", async () => {
  const silent = [1, 2].map((replica) => replicaView({ replica, health: "dead", error: "timed out", role: null }));
  const standby = { name: "standby", region: "enam", behindMs: 86_400_000, behindMsMax: 60_000 };
  const cases = [
    ["0/1", clusterView({ shards: [shardView({ replicas: [replicaView({ quiesced: true }), ...silent] })] })],
    ["2/2 1 slot without an owner", clusterView({ ownership: { unowned: [7], conflicting: [] } })],
    ["1/1", clusterView({ shards: [shardView({ standby })] })],
    ["2/2", clusterView({ decisions: undefined })],
    ["2/2", clusterView()],
  ] as const;
  let shown = clusterView();
  await page.route("**/admin/v1/events*", (route) =>
    route.fulfill({ body: `retry: 50\nevent: cluster\ndata: ${JSON.stringify(shown)}\n\n` }),
  );
  await signIn(page, cluster.token);
  const lines = page.getByRole("region", { name: "Health" }).locator("p, li");
  for (const [available, view] of cases) {
    shown = view;
    const expected = healthOf(view).map(([, text]) => expect.stringContaining(text.replaceAll("`", "")));
    await expect.poll(() => lines.allTextContents()).toEqual(expected);
    const figure = page.locator(".figure", { hasText: "Shards available" });
    expect((await figure.locator("dd span").allTextContents()).join(" ")).toBe(available);
    expect(await figure.getAttribute("class")).toBe(verdictOf(view).state === "failing" ? "figure bad" : "figure ok");
  }
});

/** Purges by tags, and returns the namespace and the tags that the dialog has listed. */
async function purgeTags(text: string): Promise<readonly string[]> {
  const dialog = page.getByRole("dialog");
  await page.getByRole("search").getByRole("button", { name: "Purge" }).click();
  await dialog.getByLabel("By tag").check();
  const confirm = dialog.getByRole("button", { name: "Purge" });
  for (const withoutTags of [" , ", '%"unclosed']) {
    await dialog.getByLabel("Tags").fill(withoutTags);
    await dialog.getByLabel("I understand").check();
    expect(await confirm.isDisabled()).toBe(true);
  }
  await dialog.getByLabel("Tags").fill(text);
  await dialog.getByLabel("I understand").check();
  const listed = await dialog.getByTestId("understood").locator("dd").allInnerTexts();
  await confirm.click();
  await dialog.waitFor({ state: "detached" });
  return listed;
}

test("tags are shown as they are typed, and a purge lists each tag that it removes", async () => {
  const halo = clientOf(cluster).namespace("tagged");
  const tagged = { comma: ["a, b", "são  paulo"], a: ["a"], b: ["b"], c: ["c"] };
  for (const [key, tags] of Object.entries(tagged)) await halo.set(key, 1, { tags });
  const left = () => Promise.all(Object.keys(tagged).map(async (key) => (await halo.get(key)) === 1));
  await signIn(page, cluster.token);
  await searchKeys(page, "comma", "tagged");
  const spelling = '%"a%2c b", são  paulo';
  const cell = page.locator("table.keys tr", { hasText: "comma" }).getByRole("cell").last();
  await expect.poll(() => cell.allInnerTexts()).toEqual([spelling]);
  await openKey(page, "comma");
  await expect.poll(() => page.locator(".key-panel dd", { hasText: "paulo" }).allInnerTexts()).toEqual([spelling]);

  expect(await purgeTags(spelling)).toEqual(["tagged", '%"a%2c b"', "são  paulo"]);
  expect(await left()).toEqual([false, true, true, true]);
  expect(await purgeTags("A, b,")).toEqual(["tagged", "a", "b"]);
  expect(await left()).toEqual([false, false, false, true]);
});

test("`default` names a namespace of its own, and only an empty field names the default namespace", async () => {
  const both = [clientOf(cluster), clientOf(cluster).namespace("default")];
  for (const halo of both) await halo.set("key", 1, { tags: ["t"] });
  const left = () => Promise.all(both.map(async (halo) => (await halo.get("key")) === 1));
  await signIn(page, cluster.token);
  await searchKeys(page, "", "default");
  const field = page.getByRole("textbox", { name: "Namespace" });
  expect(await field.getAttribute("placeholder")).toBeNull();
  expect(await purgeTags("t")).toEqual([expect.stringMatching(/^default\s+This is not the default namespace/), "t"]);
  expect(await left()).toEqual([true, false]);
  await field.fill(" ");
  expect(await purgeTags("t")).toEqual(["(default)", "t"]);
  expect(await left()).toEqual([false, false]);
});

test("the hot keys tell the default namespace from the one that is named `default`", async () => {
  const hot = { key: "k", kind: "value", shard: 0, replica: 0, perSecond: 1, readsPerSecond: 1, writesPerSecond: 0 };
  const keys = ["", "default"].map((namespace) => ({ ...hot, namespace }));
  await page.route("**/admin/v1/hot-keys", (route) => route.fulfill({ json: { keys } }));
  await signIn(page, cluster.token);
  await showView(page, "Traffic");
  const cells = page.locator(".panel", { hasText: "Hot keys" }).locator("tbody td:first-of-type");
  await expect.poll(() => cells.allTextContents()).toEqual(["(default)", "default"]);
});

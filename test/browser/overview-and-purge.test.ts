// The overview gives the verdict of `status`, and a purge removes what its dialog has listed.

import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from "vitest";
import { healthOf } from "../../cli/health.ts";
import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import { verdictOf } from "../../worker/admin/verdict.ts";
import { clientOf, startCluster } from "../cluster/support/cluster.ts";
import type { TemporaryCluster } from "../support/temporary-cluster.ts";
import { clusterView, replicaView, shardView } from "../unit/cli/view.ts";
import { launchChromium } from "./support/chromium.ts";
import { openConsole, openKey, searchKeys, shardRow, showView, signIn } from "./support/console-page.ts";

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
  await page.route("**/admin/v1/cluster", (route) => route.fulfill({ json: shown }));
  await signIn(page, cluster.token);
  const lines = page.getByRole("region", { name: "Health" }).locator("p, li");
  for (const [available, view] of cases) {
    shown = view;
    const expected = healthOf(view).map(([, text]) => expect.stringContaining(text.replaceAll("`", "").toLowerCase()));
    await expect
      .poll(() => lines.allTextContents().then((all) => all.map((line) => line.toLowerCase())))
      .toEqual(expected);
    const figure = page.locator(".figure", { hasText: "Shards available" });
    expect((await figure.locator("dd span").allTextContents()).join(" ")).toBe(available);
    expect(await figure.getAttribute("class")).toBe(verdictOf(view).state === "failing" ? "figure bad" : "figure ok");
  }
});

/** Answers every stream with this view, after the events in `before`. Returns how many streams were opened so far. */
async function stream(view: ClusterView, before = ""): Promise<() => number> {
  let streams = 0;
  await page.route("**/admin/v1/events*", (route) => {
    const body = `retry: 50\n${streams++ === 0 ? before : ""}event: cluster\ndata: ${JSON.stringify(view)}\n\n`;
    return route.fulfill({ body });
  });
  return () => streams;
}

test("the overview shows each shard's kept share, and warns only where kept data nears the budget", async () => {
  const cache = { usedBytes: 980, keptBytes: 100, budgetBytes: 1_000, cure: "raise the maximum of HALO_SHARDS" };
  const shards = [shardView({ capacity: cache }), shardView({ shard: 1, capacity: { ...cache, keptBytes: 780 } })];
  await stream(clusterView({ shards }));
  await signIn(page, cluster.token);
  await expect.poll(() => page.getByTestId("kept").allTextContents()).toEqual(["10.0%", "78.0%"]);
  expect(await page.getByTestId("kept").locator(".warn").allTextContents()).toEqual(["78.0%"]);
  expect(await page.getByRole("region", { name: "Health" }).textContent()).toMatch(
    /^Degraded.*cannot be evicted fills 78 %.*Next: raise the maximum of HALO_SHARDS$/,
  );
  expect(await page.getByRole("main").textContent()).not.toContain("at most");
  await showView(page, "Keys");
  await page.getByRole("region", { name: "Storage" }).getByText("Kept data fills 0.0%").waitFor();
});

test("the console says that writes are refused, and which figures may include dead data", async () => {
  const capacity = {
    usedBytes: 1_000,
    keptBytes: 990,
    budgetBytes: 1_000,
    cure: "add room",
    refusing: { limit: "budget", isCertain: true },
  } as const;
  await stream(clusterView({ shards: [shardView(), shardView({ shard: 1, capacity, isUpperBound: true })] }));
  const namespaces = [
    { namespace: "a", keys: 3, bytes: 900, isUpperBound: true },
    { namespace: "b", keys: 1, bytes: 100 },
  ];
  const shards = [{ shard: 1, ...capacity, isUpperBound: true, namespaces: 2, tokenNamespaces: 0 }];
  await page.route("**/admin/v1/namespaces*", (route) =>
    route.fulfill({ json: { namespaces, shards, unanswered: [] } }),
  );
  await signIn(page, cluster.token);
  await expect.poll(() => page.getByTestId("kept").allTextContents()).toEqual(["0.2%", "at most 99.0%"]);
  expect(await page.getByRole("region", { name: "Health" }).textContent()).toContain("writes are being refused");
  expect(await page.locator(".figures").textContent()).toContain("Keysat most 4Dataat most 396 B");
  const shown = {
    Overview: /2\s*198 B.*at most 2\s*at most 198 B/,
    Keys: /aat most 3at most 900 B90.0%b1100 B.*fills at most 99.0%/,
    Shards: /· 2 keys.*· at most 2 keys/,
  };
  for (const view of ["Overview", "Keys", "Shards"] as const) {
    await showView(page, view);
    await page.getByText("may include expired, purged and moved keys").waitFor();
    await expect.poll(() => page.getByRole("main").textContent()).toMatch(shown[view]);
  }
});

test("an election is an event, and an outage only once a second read has confirmed it", async () => {
  const electing = clusterView({ shards: [shardView({ replicas: [replicaView({ role: "candidate" })] })] });
  const change = { recordedAt: 0, kind: "leader", shard: 0, text: "r0 is no longer the leader" };
  const streams = await stream(electing, `event: change\ndata: ${JSON.stringify(change)}\n\n`);
  let [second, reads] = [clusterView(), 0];
  await page.route("**/admin/v1/cluster", (route) => {
    reads += 1;
    return route.fulfill({ json: second });
  });
  await page.evaluate(`new MutationObserver(() => {
    window.hasFailed ||= document.querySelector(".verdict.failing") !== null;
  }).observe(document.body, { subtree: true, childList: true, attributes: true })`);
  await signIn(page, cluster.token);
  await page.getByText(change.text).waitFor();
  await expect.poll(streams).toBeGreaterThan(2);
  expect(await page.evaluate("window.hasFailed")).toBe(false);
  expect(await page.getByRole("region", { name: "Health" }).textContent()).toBe("Healthy");

  second = electing;
  await page.getByText("Failing", { exact: true }).waitFor();
  const [readsThen, streamsThen] = [reads, streams()];
  await expect.poll(streams).toBeGreaterThan(streamsThen + 2);
  expect(reads, "a lasting outage costs no further reads").toBe(readsThen);
});

test("the free plan's interval still applies after a second read, whose view lacks it", async () => {
  const electing = clusterView({ shards: [shardView({ replicas: [replicaView({ role: "candidate" })] })] });
  let streams = 0;
  await page.route("**/admin/v1/events*", async (route) => {
    // Later streams stay silent, as they do between two views of that plan.
    if (streams++ > 0) return;
    await route.fulfill({
      body: `event: cluster\ndata: ${JSON.stringify({ ...electing, planIntervalMs: 30_000 })}\n\n`,
    });
  });
  await page.route("**/admin/v1/cluster", (route) => route.fulfill({ json: clusterView() }));
  await page.clock.install();
  // Loads the page again, so that its timers use that clock.
  await page.reload();
  await signIn(page, cluster.token);
  await page.getByText("Healthy", { exact: true }).waitFor();
  const staleView = page.locator("main.is-stale");
  await page.clock.runFor(10_000);
  expect(await staleView.count()).toBe(0);
  await page.clock.runFor(30_000);
  await staleView.waitFor();
});

test("the figures of a silent shard are unknown, even if the second read fails", async () => {
  const replicas = [replicaView({ shard: 1, error: "timed out", role: null, keys: null, bytes: null })];
  await stream(clusterView({ shards: [shardView(), shardView({ shard: 1, keys: 0, bytes: 0, replicas })] }));
  await page.route("**/admin/v1/cluster", (route) => route.abort());
  await page.route("**/admin/v1/namespaces*", (route) =>
    route.fulfill({ json: { namespaces: [], shards: [], unanswered: [0, 1] } }),
  );
  await signIn(page, cluster.token);
  await page.getByText("Failing", { exact: true }).waitFor();
  const totals = page.locator(".figure", { hasText: /^(Keys|Data)/ }).locator(".value");
  expect(await totals.allTextContents()).toEqual(["–", "–"]);
  const sizeOf = async (shard: number) => (await shardRow(page, shard).locator("td").allTextContents()).slice(4, 6);
  expect([...(await sizeOf(0)), ...(await sizeOf(1))]).toEqual(["2", "198 B", "–", "–"]);
  await showView(page, "Shards");
  expect(await page.getByText("size unknown").count()).toBe(1);
  await showView(page, "Traffic");
  await expect.poll(() => page.getByText("Unknown, because shards do not answer.").count()).toBe(2);
  await showView(page, "Keys");
  await page.getByText("The data of 2 shards is unknown.").waitFor();
  expect(await page.getByRole("main").textContent()).not.toMatch(/No namespace has data|0 B/);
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
  const tagged = { comma: ["a, b", "são  paulo"], a: ["A"], b: ["b"], c: ["a"] };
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
  expect(await purgeTags("A, b,")).toEqual(["tagged", "A", "b"]);
  expect(await left()).toEqual([false, false, false, true]);
});

test("a prefix with a final star cannot be purged, and the dialog says what to write", async () => {
  await signIn(page, cluster.token);
  await searchKeys(page, "page:*", "starred");
  await page.getByRole("search").getByRole("button", { name: "Purge" }).click();
  const dialog = page.getByRole("dialog");
  const confirm = dialog.getByRole("button", { name: "Purge" });
  await dialog.getByLabel("I understand").check();
  await dialog.getByText('write "page:" instead').waitFor();
  expect(await confirm.isDisabled()).toBe(true);
  await dialog.getByRole("textbox", { name: "Prefix" }).fill("page:");
  await dialog.getByText("0 keys would be purged").waitFor();
  await dialog.getByLabel("I understand").check();
  await confirm.click();
  await dialog.waitFor({ state: "detached" });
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

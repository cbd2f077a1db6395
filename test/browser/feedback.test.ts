// The console acts only on a deliberate click, and says what is true: during an election, after an outage, and when it
// does not know.

import { createHash } from "node:crypto";
import type { Locator, Page } from "playwright-core";
import { beforeAll, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { openConsole as openLink } from "../../cli/console.ts";
import { type Halo, text } from "../../client/index.ts";
import { newToken } from "../../tools/local/token.ts";
import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import { clientOf } from "../cluster/support/cluster.ts";
import type { TemporaryCluster } from "../support/temporary-cluster.ts";
import { clusterView, replicaView, shardView } from "../unit/cli/view.ts";
import { useConsole } from "./support/console-hooks.ts";
import { openConsole, openKey, searchKeys, showView, signIn } from "./support/console-page.ts";

const EXPIRED_TOKEN = `halo_old_${newToken()}`;

const sha256 = createHash("sha256").update(EXPIRED_TOKEN).digest("hex");
const HALO_TOKENS = JSON.stringify([{ id: "old", sha256, scopes: ["admin"], expiresAt: "2020-01-01T00:00:00Z" }]);
const running = useConsole({ shards: "1-2", replicas: 1, vars: { HALO_TOKENS } }, openConsole);
let cluster: TemporaryCluster;
let page: Page;
let shop: Halo;

beforeAll(async () => {
  ({ cluster } = running);
  shop = clientOf(cluster).namespace("shop");
  await shop.setMany(Array.from({ length: 60 }, (_, at) => [`item:${10 + at}`, at]));
});

beforeEach(() => {
  ({ page } = running.opened);
});

const button = (name: string) => page.getByRole("button", { name, exact: true });
const dialog = () => page.getByRole("dialog");
const region = (name: string) => page.getByRole("region", { name, exact: true });

/** Makes the page see the view that `current` returns. Returns how many views were streamed so far. */
async function showCluster(current: () => ClusterView): Promise<() => number> {
  let streams = 0;
  await page.route("**/admin/v1/events*", (route) => {
    streams += 1;
    return route.fulfill({ body: `retry: 50\nevent: cluster\ndata: ${JSON.stringify(current())}\n\n` });
  });
  await page.route("**/admin/v1/cluster", (route) => route.fulfill({ json: current() }));
  return () => streams;
}

test("no dialog is confirmed by the rest of the gesture that has shown its button", async () => {
  await page.clock.install();
  await page.reload();
  const { shards } = clusterView();
  await showCluster(() => clusterView({ shards: shards.slice(0, 1), shardRange: { min: 1, max: 2 } }));
  await page.route("**/admin/v1/topology?dry_run=true", (route) =>
    route.fulfill({ json: { plan: { movedSlots: 0, shards: [] } } }),
  );
  await signIn(page, cluster.token);
  await searchKeys(page, "item:10", "shop");
  await openKey(page, "item:10");
  await page.getByTestId("value").waitFor();
  await page.clock.pauseAt(Date.now() + 3_600_000);
  // Holds back every action, so that a dialog that was confirmed stays busy.
  await page.route(/\/v1\/(batch|purge|topology|background|shards\/0\/transfer)$/, () => undefined);

  const confirm = () => dialog().locator("footer button").last();
  const check = async (name: string, open: () => Promise<void>) => {
    await open();
    await expect.poll(() => confirm().textContent()).toBe(name);
    // A double tap may arrive as two single clicks.
    await confirm().click({ force: true });
    expect(await confirm().textContent(), "after a quick click").toBe(name);
    await expect.poll(() => page.clock.runFor(500).then(() => confirm().isEnabled())).toBe(true);
    await confirm().hover();
    await page.mouse.down({ clickCount: 2 });
    await page.mouse.up({ clickCount: 2 });
    expect(await confirm().textContent(), "after the end of a slow double click").toBe(name);
    if (name === "Resize") {
      await dialog().getByRole("spinbutton").press("Enter");
      expect(await confirm().textContent(), "after a held Enter key").toBe(name);
    }
    await confirm().click();
    expect(await confirm().textContent(), `after a click on ${name}`).toMatch(/ing$/);
    await button("Cancel").click();
  };
  const opener = (name: string) => page.getByRole("button", { name }).first();
  await check("Save", () => button("Edit").click());
  await check("Delete", () => button("Delete").click());
  await check("Purge", () => button("Purge key").click());
  await check("Purge", async () => {
    await button("Purge").click();
    await dialog().getByLabel("I understand").check();
  });
  await showView(page, "Shards");
  await check("Transfer leadership", () => opener("Make leader").click());
  await check("Replace", async () => {
    await opener("Replace").click();
    await button("Preview").click();
  });
  await check("Resize", async () => {
    await button("Resize").click();
    await dialog().getByRole("spinbutton").fill("2");
    await dialog().getByRole("spinbutton").press("Enter");
  });
  await showView(page, "Maintenance");
  await check("Pause", () => button("Pause").click());
});

describe("an election", () => {
  const electing = clusterView({ shards: [shardView({ replicas: [replicaView({ role: "candidate" })] })] });

  test("is not called failing while it takes several reads, but once it has lasted five seconds", async () => {
    const startMs = Date.now();
    await page.clock.setFixedTime(startMs);
    let shown = clusterView();
    await showCluster(() => shown);
    await signIn(page, cluster.token);
    await page.getByText("Healthy", { exact: true }).waitFor();
    const nextRead = () => page.waitForRequest("**/admin/v1/cluster");
    shown = electing;
    await nextRead();
    await page.clock.setFixedTime(startMs + 3_000);
    await nextRead();
    await nextRead();
    expect(await region("Health").textContent()).toBe("Healthy");
    await page.clock.setFixedTime(startMs + 5_000);
    await page.getByText("Failing", { exact: true }).waitFor();
  });

  test("does not delay the report of a shard without a majority", async () => {
    await page.clock.setFixedTime(Date.now());
    const lost = shardView({ shard: 1, replicas: [replicaView({ shard: 1, error: "timed out", role: null })] });
    await showCluster(() => clusterView({ shards: [...electing.shards, lost] }));
    await signIn(page, cluster.token);
    await expect.poll(() => region("Health").textContent()).toMatch(/^Failing/);
  });
});

test("Keys repeats no read during an outage, and shows the counts, the list and the key as soon as it ends", async () => {
  const down = clusterView({ shards: [shardView({ replicas: [replicaView({ error: "timed out", role: null })] })] });
  let [isDown, refused] = [true, 0];
  const streams = await showCluster(() => (isDown ? down : clusterView()));
  const duringOutage = (url: string, reply: { status?: number; json: object }) =>
    page.route(url, (route) => {
      if (!isDown) return route.continue();
      refused += 1;
      return route.fulfill(reply);
    });
  const unavailable = { status: 503, json: { type: "/problems/unavailable", title: "Shard unavailable" } };
  const partial = { namespaces: [{ namespace: "shop", keys: 7, bytes: 7 }], shards: [], unanswered: [0] };
  await duringOutage("**/admin/v1/namespaces*", { json: partial });
  await duringOutage("**/v1/scan?*", unavailable);
  await duringOutage("**/v1/batch", unavailable);
  // The regular poll must not be what reads the counts again.
  await page.evaluate("window.setInterval = () => 0");
  await signIn(page, cluster.token);
  await showView(page, "Keys");
  const alert = page.getByRole("alert").filter({ hasText: "Shard unavailable" });
  await alert.waitFor();
  const [refusedThen, streamsThen] = [refused, streams()];
  await expect.poll(streams).toBeGreaterThan(streamsThen + 2);
  expect(refused).toBe(refusedThen);

  isDown = false;
  await page.getByText("60 keys in namespace shop").waitFor();
  await region("Namespaces").getByRole("cell", { name: "60", exact: true }).waitFor();
  expect(await page.getByRole("main").textContent()).not.toMatch(/unavailable|unknown|No answer/);

  isDown = true;
  await openKey(page, "item:10");
  await alert.waitFor();
  isDown = false;
  await page.getByTestId("value").waitFor();
  expect(await alert.count()).toBe(0);
});

describe("signing in", () => {
  test("tells an expired token from a wrong one", async () => {
    await signIn(page, EXPIRED_TOKEN);
    expect(await page.getByRole("alert").textContent()).toBe("The token has expired. Sign in with a new one.");
    await signIn(page, `halo_old_${newToken()}`);
    await page.getByRole("alert").filter({ hasText: "The cluster does not accept this token" }).waitFor();
  });

  test("behind a printed link, says that only the link works, which then signs in", async () => {
    const { link, close } = await openLink({ url: cluster.url, token: cluster.token, fetch });
    onTestFinished(close);
    await running.opened.close();
    running.opened = await openConsole(running.browser, { url: new URL(link).origin, token: cluster.token });
    ({ page } = running.opened);
    await signIn(page, cluster.token);
    expect(await page.getByRole("alert").textContent()).toMatch(/^This address accepts only the link/);
    await page.goto(link);
    await button("item:10").waitFor();
  });
});

describe("a key", () => {
  test("opens within the screen of a phone, and leaves the whole list within reach", async () => {
    const height = 740;
    await page.setViewportSize({ width: 360, height });
    await signIn(page, cluster.token);
    await searchKeys(page, "item:", "shop");
    const isOnScreen = async (locator: Locator) => {
      const box = await locator.boundingBox();
      return box !== null && box.y >= 0 && box.y + box.height <= height;
    };
    for (const key of ["item:10", "item:69"]) {
      await openKey(page, key);
      await page.getByTestId("value").waitFor();
      expect([await isOnScreen(page.getByTestId("key-name")), await isOnScreen(button("Edit"))]).toEqual([true, true]);
    }
  });

  test("can be reloaded after a conflict, and is reloaded if the editor is closed instead", async () => {
    const halo = clientOf(cluster);
    const conflict = async (theirs: string) => {
      await dialog().getByLabel("Value").fill("mine");
      await halo.set("contested", theirs, text);
      await button("Save").click();
      await dialog().getByRole("alert").filter({ hasText: "modified in the meantime" }).waitFor();
    };
    await halo.set("contested", "first", text);
    await signIn(page, cluster.token);
    await searchKeys(page, "contested");
    await openKey(page, "contested");
    await button("Edit").click();
    await conflict("second");
    await button("Cancel").click();
    await page.getByTestId("value").filter({ hasText: "second" }).waitFor();

    await button("Edit").click();
    await conflict("third");
    await button("Reload the key").click();
    await expect.poll(() => dialog().getByLabel("Value").inputValue()).toBe("third");
    await dialog().getByLabel("Value").fill("mine");
    await button("Save").click();
    await page.getByText("Key saved.").waitFor();
    expect(await halo.get("contested", text)).toBe("mine");
  });

  test("is removed in a dialog that names its namespace", async () => {
    await signIn(page, cluster.token);
    await searchKeys(page, "item:10", "shop");
    await openKey(page, "item:10");
    for (const name of ["Delete", "Purge key"]) {
      await button(name).click();
      await expect
        .poll(() => dialog().locator("dt, dd").allTextContents())
        .toEqual(["Namespace", "shop", "Key", "item:10"]);
      await button("Cancel").click();
    }
  });
});

test("a comparison says why a replica was left out, and succeeds only if some agree and none differs", async () => {
  await signIn(page, cluster.token);
  await showView(page, "Maintenance");
  const outcome = async () => [
    ...(await page.getByRole("alert").allTextContents()).map((words) => `failure: ${words}`),
    ...(await page.locator(".notice.done").allTextContents()).map((words) => `success: ${words}`),
    await page.getByRole("cell").last().textContent(),
  ];
  const none = "failure: No replicas could be compared.";
  await button("Compare").click();
  await expect.poll(outcome).toEqual([none, "not compared: the shard has only one replica"]);

  const replica = (agrees: boolean | null, error: string | null = null) => ({ agrees, ranges: [], error });
  const cases = [
    [[replica(null, "timed out"), replica(null)], none, "no other replica has answered"],
    [[replica(true), replica(true), replica(null)], "success: 2 replicas are consistent; 1 was not", "log index"],
    [[replica(true), replica(true), replica(false)], "failure: 2 replicas are consistent; 1 differs", "no, in"],
  ] as const;
  for (const [compared, ...expected] of cases) {
    const replicas = compared.map((one, at) => ({ ...one, name: `r${at}` }));
    const json = { epoch: 0, shards: [{ shard: 0, index: 1, replicas }] };
    await page.route("**/admin/v1/verify", (route) => route.fulfill({ json }));
    await button("Compare").click();
    await expect.poll(outcome).toEqual(expected.map((words) => expect.stringContaining(words)));
  }
});

test("what only the Directory knows is unknown while it is silent", async () => {
  let shown = clusterView({ decisions: undefined });
  await showCluster(() => shown);
  await signIn(page, cluster.token);
  const said = async () => {
    await showView(page, "Maintenance");
    const background = await page.getByTestId("background").textContent();
    await showView(page, "Overview");
    const panels = ["Autopilot", "Slot moves"].map((name) => region(name).locator(".empty"));
    const moving = page.locator(".figure", { hasText: "Slots moving" }).locator(".value");
    return [background, ...(await Promise.all([...panels, moving].map((one) => one.textContent())))];
  };
  const unknown = "Unknown, because the Directory does not answer.";
  expect(await said()).toEqual([unknown, unknown, unknown, "–"]);
  shown = clusterView();
  await page.getByText("Healthy", { exact: true }).waitFor();
  expect(await said()).toEqual(["Background work is running.", "No decisions yet.", "No slot moves in progress.", "0"]);
});

// This test is last, because it changes the number of shards.
test("a resize names its range, and says that it has only started", async () => {
  await signIn(page, cluster.token);
  await showView(page, "Shards");
  await button("Resize").click();
  await dialog().getByRole("spinbutton").fill("3");
  expect(await dialog().getByTestId("range").textContent()).toBe("HALO_SHARDS allows 1 to 2 shards.");
  expect(await button("Preview").isDisabled()).toBe(true);
  await dialog().getByRole("spinbutton").fill("2");
  await button("Preview").click();
  await dialog().getByRole("button", { name: "Resize" }).click();
  expect(await page.locator(".notice.done").textContent()).toMatch(
    /^Resize the cluster: started in epoch \d+\. 512 slots will move in the background\./,
  );
});

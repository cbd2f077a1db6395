import type { Browser } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { sampleBetween } from "../../console/src/rates.ts";
import { leaderOf, readStatus } from "../../tools/local/status.ts";
import { type RegionCluster, startRegionCluster } from "../../tools/local/supervisor.ts";
import { newToken } from "../../tools/local/token.ts";
import { until } from "../../tools/local/until.ts";
import type { ClusterView } from "../../worker/admin/admin-schemas.ts";
import { apiOf, clientOf } from "../cluster/support/cluster.ts";
import { Command } from "../cluster/support/command.ts";
import { TIMEOUT_MS } from "../support/real-time.ts";
import { launchChromium } from "./support/chromium.ts";
import {
  type ConsolePage,
  openConsole,
  openKey,
  openSignedIn,
  searchKeys,
  shardRow,
  showView,
  signIn,
} from "./support/console-page.ts";

const REGIONS = ["weur", "eeur", "enam"] as const;
const MOVE_TIMEOUT_MS = 120_000;

let browser: Browser;
let cluster: RegionCluster;
let opened: ConsolePage;

beforeAll(async () => {
  [browser, cluster] = await Promise.all([
    launchChromium(),
    startRegionCluster({ placement: "spread", shards: "2-3", token: newToken() }),
  ]);
});

afterAll(async () => {
  await browser?.close();
  await cluster?.stop();
});

function call(method: string, path: string, headers: Record<string, string> = {}, body?: string): Promise<Response> {
  return apiOf(cluster).call(method, path, { headers, body });
}

async function put(key: string, value: string, headers: Record<string, string> = {}): Promise<void> {
  const reply = await call(
    "PUT",
    `/v1/kv/${encodeURIComponent(key)}`,
    { "Content-Type": "text/plain", ...headers },
    value,
  );
  expect(reply.status, await reply.text()).toBeLessThan(300);
}

async function statusOf(key: string): Promise<number> {
  const reply = await call("GET", `/v1/kv/${encodeURIComponent(key)}`);
  await reply.arrayBuffer();
  return reply.status;
}

async function readView(): Promise<ClusterView> {
  return (await (await call("GET", "/admin/v1/cluster")).json()) as ClusterView;
}

/** Resolves when every replica has been told. */
async function pauseBackground(paused: boolean): Promise<void> {
  const tell = async () => (await call("POST", "/admin/v1/background", {}, JSON.stringify({ paused }))).json();
  await expect.poll(tell).toMatchObject({ paused, unreachable: [] });
}

describe("signing in", () => {
  afterEach(async () => {
    await opened.close();
  });

  test("a token that is not the cluster's is refused in words, and the right one opens the console", async () => {
    opened = await openConsole(browser, cluster);
    const { page } = opened;
    await signIn(page, "not-the-token");
    await page.getByRole("alert").filter({ hasText: "does not accept this token" }).waitFor();
    expect(await page.getByRole("navigation").count()).toBe(0);
    await signIn(page, cluster.token);
    await shardRow(page, 1).waitFor();
    expect(opened.problems).toEqual([]);
  });

  test("the token stays in memory: no cookie, no storage, gone after a reload or signing out", async () => {
    opened = await openSignedIn(browser, cluster);
    const { page } = opened;
    expect(await page.context().cookies()).toEqual([]);
    expect(await page.evaluate("JSON.stringify([localStorage, sessionStorage])")).not.toContain(cluster.token);
    await page.reload();
    await signIn(page, cluster.token);
    await page.getByRole("button", { name: "Sign out" }).click();
    await page.getByLabel("Token").waitFor();
  });

  test("a healthy cluster without requests shows no error", async () => {
    opened = await openSignedIn(browser, cluster);
    const { page } = opened;
    await shardRow(page, 0).getByTestId("leader").filter({ hasText: "quiescent" }).waitFor();
    await page.locator(".figure.ok").filter({ hasText: "Shards available" }).filter({ hasText: "2/2" }).waitFor();
    await page.getByText("Healthy", { exact: true }).waitFor();
    await expect.poll(() => page.locator(".tag.bad, .figure.bad").count()).toBe(0);
  });

  // This test is last, because the view of keys wakes the shards.
  test("the link of the `console` command signs in, leaves the address bar, and lasts over a reload", async () => {
    const environment = { HALO_URL: cluster.url, HALO_TOKEN: cluster.token };
    const command = new Command(process.execPath, ["cli/main.ts", "console"], environment);
    onTestFinished(() => command.dispose());
    const [link, url = "", token = ""] = await command.untilOutput(/(http:\S+)\/console#token=(\S+)(?=\n)/);
    opened = await openConsole(browser, { url, token });
    const { page } = opened;
    await page.goto("about:blank");
    await page.goto(link);
    await page.getByRole("navigation").waitFor();
    expect(page.url()).not.toContain(token);
    await page
      .getByRole("region", { name: "Storage" })
      .getByText(/^[\d.]+% full$/)
      .waitFor();
    const metrics = page.waitForResponse(`${url}/metrics`);
    await showView(page, "Traffic");
    expect((await metrics).status()).toBe(200);
    await showView(page, "Overview");
    await page.reload();
    await shardRow(page, 0).waitFor();
    await page.getByRole("button", { name: "Sign out" }).click();
    await page.reload();
    await page.getByLabel("Token").waitFor();
  });
});

describe("a user whose data is in KV namespaces", () => {
  beforeAll(async () => {
    const sessions = Array.from({ length: 120 }, (_, at) => [`session/${at}`, at] as const);
    await clientOf(cluster, { namespace: "kv.sessions" }).setMany(sessions);
    await put("logo", "x".repeat(200_000), { "Halo-Namespace": "kv.assets" });
  });

  beforeEach(async () => {
    opened = await openConsole(browser, cluster, undefined, "");
  });

  afterEach(async () => {
    const { problems } = opened;
    await opened.close();
    expect(problems).toEqual([]);
  });

  test("sees keys, the sizes of namespaces and how full the cache is, without a search or a count", async () => {
    const { page } = opened;
    const paths: string[] = [];
    page.on("request", (request) => paths.push(new URL(request.url()).pathname));
    await signIn(page, cluster.token);
    await page.getByText("100 of about 120 keys in namespace kv.sessions").waitFor();
    const rows = await page.locator("table.namespaces tbody tr").allInnerTexts();
    expect(rows).toEqual([
      expect.stringMatching(/^kv\.assets\s+1\s+19\d KiB/),
      expect.stringMatching(/^kv\.sessions\s+120\s+\d+ KiB/),
    ]);
    expect(await page.getByRole("region", { name: "Storage" }).textContent()).toMatch(/% full2\d\d KiB of [\d.]+ GiB/);
    await openKey(page, "session/1");
    await page.getByRole("button", { name: "kv.assets" }).click();
    await page.getByText("1 key in namespace kv.assets").waitFor();
    expect(paths).not.toContain("/v1/count");
  });

  test("race: keeps the namespace that was typed before the list of namespaces arrived", async () => {
    const { page } = opened;
    const typed = Promise.withResolvers<void>();
    await page.route("**/admin/v1/namespaces*", (route) => typed.promise.then(() => route.continue()));
    await signIn(page, cluster.token);
    await page.getByRole("textbox", { name: "Namespace" }).fill("kv.assets");
    typed.resolve();
    await page.getByRole("button", { name: "kv.sessions" }).waitFor();
    await page.getByRole("button", { name: "Search" }).click();
    await page.getByText("1 key in namespace kv.assets").waitFor();
  });
});

describe("an operator", () => {
  beforeEach(async () => {
    opened = await openSignedIn(browser, cluster);
  });

  afterEach(async () => {
    const { problems } = opened;
    await opened.close();
    expect(problems).toEqual([]);
  });

  test("finds a key, reads it, edits it unless somebody else did, and purges it by its prefix", async () => {
    const { page } = opened;
    for (const name of ["orders/1", "orders/2", "invoices/1"])
      await put(name, `value of ${name}`, { "Cache-Tag": "paper" });
    await searchKeys(page, "orders/");
    await openKey(page, "orders/1");
    await page.getByTestId("value").filter({ hasText: "value of orders/1" }).waitFor();
    const versions = page.getByRole("region", { name: "The key on each replica" });
    await versions.getByRole("row").filter({ hasText: "leader" }).waitFor();
    expect(await versions.getByRole("row").count()).toBe(1 + REGIONS.length);
    expect(await page.getByRole("button", { name: "invoices/1" }).count()).toBe(0);

    const dialog = page.getByRole("dialog");
    await page.getByRole("button", { name: "Edit", exact: true }).click();
    await dialog.getByLabel("Value").fill("edited in the console");
    await put("orders/1", "written meanwhile");
    await dialog.getByRole("button", { name: "Save" }).click();
    await dialog.getByRole("alert").filter({ hasText: "modified in the meantime" }).waitFor();
    await dialog.getByRole("button", { name: "Cancel" }).click();

    await searchKeys(page, "orders/");
    await openKey(page, "orders/1");
    await page.getByRole("button", { name: "Edit", exact: true }).click();
    await dialog.getByLabel("Value").fill("edited in the console");
    await dialog.getByRole("button", { name: "Save" }).click();
    await dialog.waitFor({ state: "detached" });
    const edited = await call("GET", "/v1/kv/orders%2F1");
    expect([await edited.text(), edited.headers.get("Content-Type")]).toEqual(["edited in the console", "text/plain"]);

    await searchKeys(page, "orders/");
    await page.getByRole("button", { name: "Purge", exact: true }).click();
    await dialog.getByTestId("affected").filter({ hasText: "2 keys" }).waitFor();
    const confirm = dialog.getByRole("button", { name: "Purge" });
    expect(await confirm.isDisabled()).toBe(true);
    expect(await statusOf("orders/1")).toBe(200);
    await dialog.getByLabel("I understand").check();
    await confirm.click();
    await page.getByText("No keys match this prefix.").waitFor();
    expect([await statusOf("orders/1"), await statusOf("orders/2"), await statusOf("invoices/1")]).toEqual([
      404, 404, 200,
    ]);
  });

  test("can ask for more keys behind an empty page that has a cursor", async () => {
    const { page } = opened;
    await put("behind/1", "value");
    await page.route("**/v1/scan?*prefix=behind*", (route) => {
      const url = new URL(route.request().url());
      if (!url.searchParams.has("cursor")) return route.fulfill({ json: { items: [], cursor: "next" } });
      url.searchParams.delete("cursor");
      return route.continue({ url: url.href });
    });
    await searchKeys(page, "behind/");
    await page.getByText("0 of 1 keys").waitFor();
    await page.getByRole("button", { name: "More keys" }).click();
    await page.getByRole("button", { name: "behind/1", exact: true }).waitFor();
  });

  test("sees the end of a long key, and when its value stops being fresh", async () => {
    const { page } = opened;
    const key = "halo:response:http://localhost:8787/shop/departments/drinks/products/green-tea";
    const lifetime = { ttlMs: 630_000, staleIfErrorMs: 3_600_000 };
    await clientOf(cluster).namespace("pages").set(key, "tea", lifetime);
    await searchKeys(page, "", "pages");
    const row = page.getByRole("region", { name: "Keys", exact: true }).getByRole("row").filter({ hasText: key });
    // The last character is visible if the browser finds the key's button at its position.
    const isEndVisible = `(() => {
      const button = document.querySelector("button[title^=halo]");
      const range = document.createRange();
      range.setStart(button.firstChild, ${key.length - 1});
      range.setEnd(button.firstChild, ${key.length});
      const { x, y, width, height } = range.getBoundingClientRect();
      return document.elementFromPoint(x + width / 2, y + height / 2) === button;
    })()`;
    expect.soft(await row.textContent()).toMatch(/in 1[01] ?min/);
    expect.soft(await page.evaluate(isEndVisible)).toBe(true);
    await openKey(page, key);
    expect(await page.evaluate(isEndVisible), "beside the key's panel").toBe(true);
  });

  test("meets no script in keys, values, tags and metadata of those who wrote them", async () => {
    const { page } = opened;
    const attack = "window.wasAttacked = true";
    const hostile = [
      `<img src=x onerror="${attack}">`,
      `"><script>${attack}</script>`,
      `javascript:${attack}`,
      `<svg/onload=${attack}>`,
      "{{constructor.constructor('alert(1)')()}}",
    ];
    for (const key of hostile) {
      await put(key, `<script>${attack}</script>${key}`, {
        "Content-Type": "text/html",
        "Cache-Tag": "<img/src=x/onerror=alert(1)>",
        "Halo-Metadata": `<img src=x onerror="${attack}">`,
        "Halo-Namespace": "hostile",
      });
    }
    await searchKeys(page, "", "hostile");
    for (const key of hostile) {
      await openKey(page, key);
      await page
        .getByTestId("value")
        .filter({ hasText: `<script>${attack}</script>` })
        .waitFor();
      await page.getByRole("button", { name: "Delete" }).click();
      await page.getByRole("dialog").filter({ hasText: key }).waitFor();
      await page.getByRole("button", { name: "Cancel" }).click();
    }
    await page.goto(`${cluster.url}/console#<img src=x onerror="${attack}">`);
    for (const view of ["Traffic", "Activity"] as const) await showView(page, view);
    expect(await page.evaluate("window.wasAttacked")).toBeUndefined();
    expect(await page.locator("img, iframe, #app script").count()).toBe(0);
    expect(await page.locator("a[href^='javascript']").count()).toBe(0);
  });

  test("sees how many reads of a namespace have found a value", async () => {
    const { page } = opened;
    const headers = { "Halo-Namespace": "shop" };
    await put("apple", "x", headers);
    for (const key of ["apple", "pear", "apple", "apple"])
      await (await call("GET", `/v1/kv/${key}`, headers)).arrayBuffer();
    await showView(page, "Traffic");
    const table = page.getByRole("region", { name: "Hits by namespace" });
    // A read that is retried counts twice. test/unit/durable/hit-counts.test.ts has the exact counts.
    await table
      .getByRole("row", { name: /^shop (4 75\.0%|([5-9]|\d\d) \d\d\.\d%) 0\.0% 0\.0% 100\.0%$/ })
      .first()
      .waitFor();
  });

  test("sees the home, and that no region has a read replica", async () => {
    const { page } = opened;
    await showView(page, "Traffic");
    await page.getByText("home: weur").waitFor();
    await page.getByText("No read replicas").waitFor();
  });

  test("adds a shard after having seen the plan, and watches its slots arrive", async () => {
    const { page } = opened;
    await clientOf(cluster).setMany(Array.from({ length: 50 }, (_, at) => [`city/${at}`, "x"]));
    const before = await readView();
    await showView(page, "Shards");
    await page.getByRole("button", { name: "Resize" }).click();
    const dialog = page.getByRole("dialog");
    await dialog.getByLabel("Shards", { exact: true }).fill("3");
    await dialog.getByRole("button", { name: "Preview" }).click();
    await dialog.getByTestId("plan").getByText("Nothing has been changed yet").waitFor();
    expect(await dialog.getByTestId("plan").getByRole("row").filter({ hasText: "+341" }).count()).toBe(1);
    expect((await readStatus(cluster)).shards).toHaveLength(2);

    // Race: without the pause, all slots could move between two views of the cluster.
    await pauseBackground(true);
    await dialog.getByRole("button", { name: "Resize" }).click();
    await page.getByTestId("moves").waitFor();
    await page.getByRole("progressbar", { name: "Slots moved" }).waitFor();
    await pauseBackground(false);
    await page.getByTestId("moves").waitFor({ state: "detached", timeout: MOVE_TIMEOUT_MS });
    await showView(page, "Overview");
    await shardRow(page, 2).filter({ hasText: "active" }).waitFor();
    await page.getByRole("img", { name: /shard 2 owns \d+/ }).waitFor();
    await page.getByText("no slot moves in progress", { exact: true }).waitFor();
    expect(sampleBetween(before, await readView()).writes, "slot moves are no writes").toBe(0);
  });

  test("hands a shard's leadership to another replica", async () => {
    const { page } = opened;
    await put("before", "the transfer");
    await showView(page, "Shards");
    const replicas = page.getByRole("region", { name: "Replicas of shard 1" });
    const follower = replicas.getByRole("row").filter({ hasText: "follower" }).first();
    const name = (await follower.getAttribute("data-testid"))?.replace("replica-", "") ?? "";
    await page.getByTestId(`replica-${name}`).getByRole("button", { name: "Make leader" }).click();
    const dialog = page.getByRole("dialog", { name: `Make ${name} the leader` });
    await dialog.getByRole("button", { name: "Transfer leadership" }).click();
    await dialog.waitFor({ state: "detached" });
    await page.getByTestId(`replica-${name}`).filter({ hasText: "leader" }).waitFor();
  });

  test("sees a leader die, another take over, and the dead come back", async () => {
    const { page } = opened;
    // A count asks every leader, and so has one elected.
    const findLeader = () =>
      clientOf(cluster)
        .count()
        .then(async () => leaderOf(await readStatus(cluster), 0));
    const led = await until("a leader of shard 0", findLeader, { timeoutMs: TIMEOUT_MS });
    const region = REGIONS.find((name) => name === led.region) ?? "weur";
    await shardRow(page, 0).getByTestId("leader").filter({ hasText: region }).waitFor();

    await cluster.kill(region);
    const others = new RegExp(REGIONS.filter((name) => name !== region).join("|"));
    // A dead leader is replaced when a write needs it, and the console names its successor only while the shard is awake.
    let writes = 0;
    const leaderAfterWrite = async () => {
      await (await call("PUT", `/v1/kv/after-the-kill-${writes++}`, {}, "x")).arrayBuffer();
      return await shardRow(page, 0).getByTestId("leader").textContent();
    };
    await expect.poll(leaderAfterWrite, { timeout: MOVE_TIMEOUT_MS }).toMatch(others);
    await shardRow(page, 0)
      .getByText(/unreachable|dead/)
      .waitFor();
    await page.locator(".feed .leader").filter({ hasText: "shard 0" }).first().waitFor();

    await cluster.restart(region);
    await shardRow(page, 0)
      .getByText(/unreachable|dead|suspect/)
      .waitFor({ state: "detached" });
  });

  test("is told when what is shown is stale, and when it is not any more", async () => {
    const { page } = opened;
    const freshness = page.getByTestId("freshness");
    await freshness.filter({ hasText: "Live" }).waitFor();
    const edge = cluster.pids().find(({ name }) => name === cluster.processName("edge"));
    if (edge === undefined) throw new Error("the edge is not running");
    process.kill(edge.workerd, "SIGSTOP");
    try {
      await freshness.filter({ hasText: "Stale" }).waitFor();
      await page.getByText("Health: unknown").waitFor();
    } finally {
      process.kill(edge.workerd, "SIGCONT");
    }
    await freshness.filter({ hasText: "Live" }).waitFor();
  });
});

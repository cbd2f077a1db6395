// The console's key panel and editor, and the outcomes of its actions. test/unit/console/edit.test.ts has the rules of
// an edit in detail.

import type { Page, Route } from "playwright-core";
import { beforeEach, describe, expect, test } from "vitest";
import { bytes, type Halo, text } from "../../client/index.ts";
import { apiOf, clientOf } from "../cluster/support/cluster.ts";
import type { TemporaryCluster } from "../support/temporary-cluster.ts";
import { useConsole } from "./support/console-hooks.ts";
import { interceptOnce, openKey, searchKeys, showView } from "./support/console-page.ts";

const HOUR_MS = 3_600_000;
/** This namespace has a default lifetime, which an edit must not apply. */
const NAMESPACE = "sessions";

const HALO_NAMESPACES = JSON.stringify({ [NAMESPACE]: { ttlMs: HOUR_MS / 2 } });
const running = useConsole({ replicas: 1, vars: { HALO_NAMESPACES } });
let cluster: TemporaryCluster;
let page: Page;
let halo: Halo;

beforeEach(() => {
  ({ cluster } = running);
  ({ page } = running.opened);
  halo = clientOf(cluster).namespace(NAMESPACE);
});

const dialog = () => page.getByRole("dialog");
const click = (name: string) => page.getByRole("button", { name, exact: true }).click();
const confirm = (name: string) => dialog().getByRole("button", { name, exact: true }).click();
const alert = (words: string) => page.getByRole("alert").filter({ hasText: words }).waitFor();

/** Returns all fields of an entry, except those that every write changes. */
async function stored(key: string): Promise<Record<string, unknown>> {
  const headers = { "Content-Type": "application/json", "Halo-Namespace": NAMESPACE };
  const body = JSON.stringify({ operations: [{ op: "get", key }] });
  const reply = await apiOf(cluster).call("POST", "/v1/batch", { headers, body });
  const { results } = (await reply.json()) as { results: [Record<string, unknown>] };
  const { version: _version, modifiedAt: _modifiedAt, ...fields } = results[0];
  return fields.slidingMs === undefined ? fields : { ...fields, expiresAt: "sliding" };
}

/** Lists the key, runs `meanwhile`, and opens the key. */
async function open(key: string, meanwhile?: () => Promise<unknown>): Promise<void> {
  await searchKeys(page, key, NAMESPACE);
  await page.getByRole("button", { name: key, exact: true }).waitFor();
  await meanwhile?.();
  await openKey(page, key);
  await page.locator(".key-panel .facts").waitFor();
}

/** Opens the editor, and types at the end of one field. */
async function append(label: string, typed: string): Promise<void> {
  await click("Edit");
  await dialog().getByLabel(label).press("Control+End");
  await page.keyboard.insertText(typed);
}

async function save(): Promise<void> {
  await confirm("Save");
  await dialog().waitFor({ state: "detached" });
}

describe("the editor", () => {
  test("changes one field of entries of every kind, and leaves all others as they were", async () => {
    const labels = { tags: ["a,b", "c"], metadata: "one\r\ntwo" };
    const windows = { staleWhileRevalidateMs: HOUR_MS, staleIfErrorMs: 2 * HOUR_MS };
    await halo.set("binary", Uint8Array.of(255, 1, 2), bytes, labels);
    await halo.set("crlf", "a\r\nb", text, labels);
    await halo.set("long", "a".repeat(70_000), text, labels);
    await halo.set("permanent", 1, labels);
    await halo.touch("permanent", { persist: true });
    await halo.set("sliding", { a: 1 }, { ...labels, slidingMs: HOUR_MS });
    await halo.set("stale", "a", text, { ...labels, ...windows, expiresAt: Date.now() - 1_000 });
    for (const [key, label, typed, changed] of [
      ["binary", "Tags", ", d", { tags: ["a,b", "c", "d"] }],
      ["crlf", "Value", "c", { value: { text: "a\r\nbc" }, size: 5 }],
      ["long", "Metadata", "!", { metadata: "one\r\ntwo!" }],
      ["permanent", "Value", "2", { value: { text: "12" }, size: 2 }],
      ["sliding", "Content type", ";v=2", { contentType: "application/json;v=2" }],
      ["stale", "Value", "b", { value: { text: "ab" }, size: 2 }],
    ] as const) {
      const before = await stored(key);
      await open(key);
      await append(label, typed);
      await save();
      expect.soft(await stored(key), key).toEqual({ ...before, ...changed });
    }
  });

  test("shows whether a value is evictable, and keeps that", async () => {
    await halo.getOrSet("loaded", () => 1);
    await halo.set("order", 1);
    for (const [key, shown, evictable] of [
      ["loaded", "yes", true],
      ["order", "no", undefined],
    ] as const) {
      await open(key);
      expect(await page.locator(".key-panel .facts").textContent()).toContain(`Can be evicted${shown}`);
      await append("Value", "2");
      await save();
      const { value, evictable: flag } = await stored(key);
      expect([value, flag]).toEqual([{ text: "12" }, evictable]);
    }
  });

  test("shows whether tags match exactly or in any case, and keeps that when they change", async () => {
    for (const [header, shown, tags, survives] of [
      ["Halo-Tags", "exactly", ["user:Ada", "New"], true],
      ["Cache-Tag", "in any case", ["user:ada", "new"], false],
    ] as const) {
      const headers = { "Content-Type": "application/json", "Halo-Namespace": NAMESPACE, [header]: "user:Ada" };
      await apiOf(cluster).call("PUT", `/v1/kv/${header}`, { headers, body: "1" });
      await open(header);
      expect(await page.locator(".key-panel .facts").textContent()).toContain(`Tags match${shown}`);
      await append("Tags", ", New");
      expect(await dialog().textContent()).toContain(`A purge matches these tags ${shown}.`);
      await save();
      expect((await stored(header)).tags).toEqual(tags);
      await halo.purge({ tags: ["USER:ADA"] });
      expect((await halo.get(header)) === 1).toBe(survives);
    }
  });

  test("keeps what has changed since the listing, and a touch or soft purge since the panel's read", async () => {
    const lifetime = { ttlMs: HOUR_MS, staleWhileRevalidateMs: HOUR_MS };
    await halo.set("user", 1, { tags: ["old"], metadata: "admin" });
    await open("user", () => halo.set("user", 1, { tags: ["new"], metadata: "banned" }));
    expect(await page.locator(".key-panel .facts").textContent()).toMatch(/new.*banned/s);
    await append("Value", "2");
    await halo.touch("user", lifetime);
    const before = await stored("user");
    await save();
    expect(await stored("user")).toEqual({ ...before, value: { text: "12" }, size: 2 });

    await open("user");
    await append("Value", "3");
    await halo.purge({ keys: ["user"], soft: true });
    await confirm("Save");
    await alert("soft-purged");
    await dialog().getByLabel("Expiration").selectOption("seconds");
    await save();
    expect(await stored("user")).toMatchObject({ value: { text: "123" }, staleWhileRevalidateMs: HOUR_MS });
  });

  test("is disabled, with the reason, for entries that can only be viewed and removed", async () => {
    await halo.set("large", "a".repeat(1_100_000), text, { tags: ["film"] });
    await halo.set("halo:response:https://a.test/", "page", text);
    await halo.set("sourced", 1, { sourceVersion: 3 });
    for (const [key, shown] of [
      ["large", /1(\.\d+)? MiB.*Expires(?!never).*film.*above 1 MiB cannot be edited/s],
      ["halo:response:https://a.test/", /own records/],
      ["sourced", /source version/],
    ] as const) {
      await open(key);
      expect.soft(await page.locator(".key-panel").textContent()).toMatch(shown);
      expect.soft(await page.getByRole("button", { name: "Edit", exact: true }).isDisabled()).toBe(true);
    }
  });

  test("creates a key that a plain get can read", async () => {
    await searchKeys(page, "created", NAMESPACE);
    await click("New key");
    await dialog().getByLabel("Key", { exact: true }).fill("created");
    await dialog().getByLabel("Value").fill("tea");
    await confirm("Save");
    await alert("not valid JSON");
    await dialog().getByLabel("Value").fill('"tea"');
    await save();
    expect(await halo.get("created")).toBe("tea");
  });
});

// Saving a permanent key takes a `get`, a `set`, and a `touch` that removes the namespace's TTL.
describe("saving a permanent key", () => {
  /** Changes the value from 1 to 12, and saves it. Returns the request with the operation `op`, which is held back. */
  async function saveUntil(op: "set" | "touch", key: string): Promise<Route> {
    await halo.set(key, 1);
    await halo.touch(key, { persist: true });
    await open(key);
    await append("Value", "2");
    const held = Promise.withResolvers<Route>();
    await page.route("**/v1/batch", (route) =>
      route.request().postDataJSON().operations[0].op === op ? held.resolve(route) : route.continue(),
    );
    await confirm("Save");
    return await held.promise;
  }

  /** Waits for the editor's error or the message of success, and returns its text. */
  const outcome = () => dialog().getByRole("alert").or(page.getByText("Key saved.")).textContent();

  test.for([
    ["set", /^The key was modified in the meantime/],
    ["touch", /^Key saved/],
  ] as const)("keeps the value and the lifetime that another client writes before its %s", async ([op, shown]) => {
    const key = `raced-${op}`;
    const request = await saveUntil(op, key);
    await halo.set(key, "other", { ttlMs: HOUR_MS });
    const written = await stored(key);
    const reply = page.waitForResponse((response) => response.request() === request.request());
    await request.continue();
    await reply;
    expect(await outcome()).toMatch(shown);
    expect(await stored(key)).toEqual(written);
  });

  test("reports no success, but that the key may expire, if removing the namespace's TTL fails", async () => {
    await (await saveUntil("touch", "expiring")).abort();
    expect(await outcome()).toMatch(/^The key was saved, but it may expire at .*The outcome is unknown/);
    expect(await stored("expiring")).toMatchObject({ value: { text: "12" }, expiresAt: expect.any(Number) });
  });

  test("reports no success if the key is gone before the namespace's TTL is removed", async () => {
    const touch = await saveUntil("touch", "gone");
    await halo.delete("gone");
    await touch.continue();
    expect(await outcome()).toMatch(/^The key was saved, but .*The key no longer exists/);
    expect(await halo.get("gone")).toBeUndefined();
  });
});

describe("an action", () => {
  /** Confirms the open dialog, and closes it. Returns its first request, which is held back. */
  async function confirmAndClose(action: string, path: string): Promise<Route> {
    const held = Promise.withResolvers<Route>();
    // The route stays, because Playwright releases all held requests when the last route is removed.
    let requests = 0;
    await page.route(`**${path}`, (route) => (requests++ === 0 ? held.resolve(route) : route.continue()));
    await confirm(action);
    const route = await held.promise;
    await confirm("Cancel");
    await dialog().waitFor({ state: "detached" });
    return route;
  }

  test("whose dialog was closed reports its outcome, and changes nothing else", async () => {
    await halo.set("late", 1);
    await open("late");
    await click("Purge key");
    const purge = await confirmAndClose("Purge", "/v1/purge");
    await click("Delete");
    const deletion = await confirmAndClose("Delete", "/v1/batch");
    await append("Value", "2");
    await purge.fulfill({ status: 503, json: { type: "/problems/unavailable", title: "Shard unavailable" } });
    await alert("Purge the key “late” in namespace sessions: Shard unavailable");
    await deletion.continue();
    await page.getByText("Key deleted.").waitFor();
    expect(await dialog().getByLabel("Value").inputValue()).toBe("12");

    await confirm("Save");
    await alert("no longer exists");
    await confirm("Cancel");
    await click("Dismiss");
    await page.getByRole("alert").waitFor({ state: "detached" });
  });

  test("does not show the success of an earlier action as its own", async () => {
    await halo.set("twice:1", 1);
    await halo.set("twice:2", 1);
    await searchKeys(page, "twice:", NAMESPACE);
    await openKey(page, "twice:1");
    await click("Delete");
    await confirm("Delete");
    await page.getByText("Key deleted.").waitFor();
    await page.getByRole("button", { name: "twice:1" }).waitFor({ state: "detached" });
    await openKey(page, "twice:2");
    await click("Delete");
    const deletion = await confirmAndClose("Delete", "/v1/batch");
    expect(await page.getByText("Key deleted.").count()).toBe(0);
    await deletion.continue();
    await page.getByText("Key deleted.").waitFor();
  });

  test("stays in its home if the user selects another one between its requests", async () => {
    await halo.set("moved", 1);
    await open("moved");
    await append("Value", "2");
    const read = await confirmAndClose("Save", "/v1/batch");
    await page.evaluate('location.hash = "#/keys?home=enam"');
    await page.getByTestId("key-name").waitFor({ state: "detached" });
    const write = page.waitForRequest((request) => request.postData()?.includes('"set"') === true);
    await read.continue();
    expect((await write).headers()["halo-home"]).toBe("main");
    await page.getByText("Key saved.").waitFor();
  });

  test("without a reply from Halo has an unknown outcome, unless it has not sent its change", async () => {
    await halo.set("lost", 1);
    await open("lost");
    await page.route("**/v1/batch", (route) => route.abort(), { times: 1 });
    await append("Value", "2");
    await confirm("Save");
    await alert("The cluster cannot be reached");
    await confirm("Cancel");

    for (const lose of [
      (route: Route) => route.abort(),
      (route: Route) => route.fulfill({ status: 504, body: "Gateway Timeout" }),
      (route: Route) => route.fulfill({ body: '{"results":[' }),
    ]) {
      await interceptOnce(page, "delete", lose);
      await click("Delete");
      await confirm("Delete");
      await alert("The outcome is unknown");
      await confirm("Cancel");
    }
  });

  test("in a namespace that no header can contain is refused as invalid, and its outcome is not unknown", async () => {
    await searchKeys(page, "a", NAMESPACE);
    await page.getByRole("textbox", { name: "Namespace" }).fill("商店");
    await click("Purge");
    await dialog().getByLabel("I understand").check();
    await confirm("Purge");
    expect(await dialog().getByRole("alert").textContent()).toMatch(/^Invalid namespace/);
  });

  test("on the cluster that has timed out has an unknown outcome, unless Halo says that nothing was changed", async () => {
    await showView(page, "Maintenance");
    await click("Pause");
    for (const [detail, shown] of [
      ["the Directory cannot be reached", /^The outcome is unknown .*the Directory cannot be reached/],
      ["too few replicas answer; nothing was changed", /^Shard unavailable: too few/],
    ] as const) {
      const json = { type: "/problems/unavailable", title: "Shard unavailable", detail };
      await page.route("**/admin/v1/background", (route) => route.fulfill({ status: 503, json }), { times: 1 });
      await confirm("Pause");
      await alert(detail);
      expect(await page.getByRole("alert").textContent()).toMatch(shown);
    }
  });
});

test("the panel says that a lifetime slides, and opening the key does renew it", async () => {
  await halo.set("sliding", "a", text, { slidingMs: 10_000 });
  await halo.set("sliding-not", "a", text, { ttlMs: HOUR_MS });
  // A listing renews nothing.
  const expiry = async () => {
    const reply = await apiOf(cluster).call("GET", "/v1/scan?prefix=sliding", {
      headers: { "Halo-Namespace": NAMESPACE },
    });
    return ((await reply.json()) as { items: [{ expiresAt: number }] }).items[0].expiresAt;
  };
  const panelOf = async (key: string) => {
    await openKey(page, key);
    await page.locator(".key-panel .facts").waitFor();
    return await page.locator(".key-panel").textContent();
  };
  const first = await expiry();
  await searchKeys(page, "sliding", NAMESPACE);
  // A lifetime is renewed in steps of a tenth, so the first reads may change nothing.
  await expect
    .poll(async () => {
      expect(await panelOf("sliding-not")).not.toContain("slides");
      expect(await panelOf("sliding")).toContain("expires after 10 s without a read. Opening it here renews it.");
      return await expiry();
    })
    .toSatisfy((expiresAt: number) => expiresAt > first && expiresAt < first + HOUR_MS / 2);
});

// The Keys view acts only on what the operator has seen, shows what is true now, and keeps the operator's place.

import { createHash } from "node:crypto";
import type { Page, Route } from "playwright-core";
import { beforeEach, describe, expect, test } from "vitest";
import { type Halo, text } from "../../client/index.ts";
import { newToken } from "../../tools/local/token.ts";
import { clientOf } from "../cluster/support/cluster.ts";
import { clusterView, replicaView, shardView } from "../unit/cli/view.ts";
import { useConsole } from "./support/console-hooks.ts";
import { interceptOnce, openKey, searchKeys, showView, signIn } from "./support/console-page.ts";

const SECOND_TOKEN = `halo_second_${newToken()}`;
const sha256 = createHash("sha256").update(SECOND_TOKEN).digest("hex");
const HALO_TOKENS = JSON.stringify([{ id: "second", sha256, scopes: ["admin", "read", "write", "purge"] }]);
const HALO_NAMESPACES = JSON.stringify({ "cache-*": { evict: true }, "cache-orders": { evict: false } });

const running = useConsole({ replicas: 1, vars: { HALO_NAMESPACES, HALO_TOKENS } });
let page: Page;
let halo: Halo;

beforeEach(() => {
  ({ page } = running.opened);
  halo = clientOf(running.cluster).namespace("shop");
});

const dialog = () => page.getByRole("dialog");
const button = (name: string) => page.getByRole("button", { name, exact: true });
const confirm = (name: string) => dialog().getByRole("button", { name, exact: true }).click();
const alert = (words: string) => page.getByRole("alert").filter({ hasText: words }).waitFor();
const shows = (value: string) => expect.poll(() => page.getByTestId("value").allTextContents()).toEqual([value]);
const listed = () => page.getByRole("region", { name: "Keys", exact: true }).locator("tbody button").allTextContents();
const focused = () =>
  page.evaluate("document.activeElement === document.body ? null : document.activeElement.textContent");

/** Lets the request reach the cluster, and loses its reply. */
async function loseReply(route: Route): Promise<void> {
  await route.fetch();
  await route.abort();
}

/** Waits for the end of the search, because the list that the view has opened by itself may have the same keys. */
async function search(prefix: string): Promise<void> {
  await searchKeys(page, prefix, "shop");
  await button("Search").click({ trial: true });
}

/** Stores the key with the value "old", and opens it. */
async function open(key: string): Promise<void> {
  await halo.set(key, "old", text);
  await search(key);
  await openKey(page, key);
  await shows("old");
}

async function type(value: string): Promise<void> {
  await button("Edit").click();
  await dialog().getByLabel("Value").fill(value);
}

describe("Delete", () => {
  test("conflicts with a value that the panel has not shown, until the operator has seen it", async () => {
    await open("contested");
    await halo.set("contested", "newer", text);
    await button("Delete").click();
    await confirm("Delete");
    expect(await dialog().getByRole("alert").or(page.getByText("Key deleted.")).textContent()).toContain("modified");
    // The dialog still means the old version, although the panel behind it has read the new one.
    await shows("newer");
    await Promise.all([
      page.waitForResponse((reply) => /"delete"/.test(reply.request().postData() ?? "")),
      confirm("Delete"),
    ]);
    expect(await halo.get("contested", text)).toBe("newer");

    await confirm("Cancel");
    await button("Delete").click();
    await confirm("Delete");
    await page.getByText("Key deleted.").waitFor();
    expect(await halo.get("contested", text)).toBeUndefined();
  });

  test("removes a stale value, and is no conflict if the key is gone", async () => {
    await halo.set("stale", "old", text, { expiresAt: Date.now() - 1_000, staleWhileRevalidateMs: 3_600_000 });
    await search("stale");
    await openKey(page, "stale");
    await button("Delete").click();
    await confirm("Delete");
    await page.getByText("Key deleted.").waitFor();

    await open("gone");
    await halo.delete("gone");
    await button("Delete").click();
    await confirm("Delete");
    await page.getByText("The key no longer existed.").waitFor();
  });
});

describe("typed text", () => {
  test.for([
    ["Edit", "Value"],
    ["New key", "Key"],
    ["Purge", "Prefix"],
  ] as const)("in the dialog of %s survives Escape, until the operator discards it", async ([opener, label]) => {
    await open("draft");
    await button(opener).click();
    await page.keyboard.press("Escape");
    await dialog().waitFor({ state: "detached" });

    await button(opener).click();
    const field = dialog().getByRole("textbox", { name: label, exact: true });
    await field.fill("typed");
    // A page cannot refuse a repeated Escape.
    for (let presses = 0; presses < 3; presses += 1) await page.keyboard.press("Escape");
    await expect.poll(() => dialog().getByRole("alert").allTextContents()).toEqual(["Discard what you have typed?"]);
    await expect.poll(focused).toBe("Keep editing");
    await page.keyboard.press("Enter");
    await page.keyboard.type("!");
    expect(await field.inputValue()).toBe("typed!");

    await confirm("Close");
    await confirm("Discard");
    await dialog().waitFor({ state: "detached" });
    expect(await focused()).toBe(opener);
  });

  describe("when the token expires", () => {
    async function expire(): Promise<void> {
      const json = { type: "/problems/unauthorized", title: "Unauthorized", detail: "the token has expired" };
      await page.route(/\/v1\//, (route) =>
        route.request().headers().authorization === `Bearer ${running.cluster.token}`
          ? route.fulfill({ status: 401, json })
          : route.continue(),
      );
    }

    test("stays, and can be saved with another token", async () => {
      await open("expiring");
      await type("typed");
      await expire();
      await confirm("Save");
      await page.getByLabel("Token").waitFor();
      expect(await dialog().count()).toBe(1);
      await signIn(page, "wrong");
      await alert("does not accept this token");
      const stream = page.waitForResponse((reply) => reply.url().includes("/events") && reply.ok());
      await signIn(page, SECOND_TOKEN);
      await stream;
      await expect.poll(() => page.getByRole("alert").allTextContents()).toEqual([]);
      await confirm("Save");
      await shows("typed");
    });

    test("keeps the page open only as long as its dialog", async () => {
      await open("expired");
      await type("typed");
      await expire();
      await confirm("Save");
      await page.getByLabel("Token").waitFor();
      await confirm("Cancel");
      await page.getByRole("navigation").waitFor({ state: "detached" });
      await page.getByText("The token has expired. Sign in with a new one.").waitFor();
    });
  });
});

describe("the panel and the list show what is stored", () => {
  test("after a save with an unknown outcome", async () => {
    await open("unknown");
    await type("longer");
    await interceptOnce(page, "set", loseReply);
    await confirm("Save");
    await alert("The outcome is unknown");
    await confirm("Cancel");
    await shows("longer");
    await page.getByRole("row", { name: /^unknown 6 B/ }).waitFor();
  });

  test("after a save has found the key missing", async () => {
    await open("missing");
    await type("typed");
    await halo.delete("missing");
    await confirm("Save");
    await alert("The key no longer exists");
    await expect.poll(listed).toEqual([]);
    expect(await dialog().getByLabel("Value").inputValue()).toBe("typed");
    await confirm("Cancel");
    await page.locator(".key-panel").getByText("The key no longer exists.").waitFor();
  });

  test("after Cancel during a slow save", async () => {
    await open("slow");
    await type("typed");
    const held = Promise.withResolvers<Route>();
    await interceptOnce(page, "set", held.resolve);
    await confirm("Save");
    const write = await held.promise;
    await confirm("Cancel");
    await write.continue();
    await shows("typed");
  });

  test("after a second click on the key", async () => {
    await open("clicked");
    await halo.set("clicked", "longer", text);
    await button("clicked").click();
    await shows("longer");
    await page.getByRole("row", { name: /^clicked 6 B/ }).waitFor();
    await halo.delete("clicked");
    await button("clicked").click();
    await expect.poll(listed).toEqual([]);
  });

  test.for(["answers", "fails"])("after a purge's lost reply, if the next listing %s", async (listing) => {
    await open("purged");
    await page.route("**/v1/purge", loseReply);
    if (listing === "fails") await page.route("**/v1/scan?*", (route) => route.abort());
    await button("Purge").click();
    await dialog().getByLabel("I understand").check();
    await confirm("Purge");
    await alert("The outcome is unknown");
    await confirm("Cancel");
    await expect.poll(listed).toEqual([]);
    await page.locator(".key-panel").getByText("The key no longer exists.").waitFor();
  });
});

test("the panel says whether a value can be evicted, by the rule of its namespace", async () => {
  for (const [namespace, evictable, shown] of [
    ["shop", false, "no, as it was written"],
    ["shop", true, "yes, as it was written"],
    ["cache-pages", false, "yes, by the namespace's rule"],
    ["cache-orders", true, "no, by the namespace's rule"],
    ["kv.sessions", true, "no, by the namespace's rule"],
    ["anon.visitors", false, "only to keep the namespace's quota"],
  ] as const) {
    await clientOf(running.cluster).namespace(namespace).set("ruled", 1, { evictable });
    await searchKeys(page, "ruled", namespace);
    await page.getByText(`1 key in namespace ${namespace}`).waitFor();
    await openKey(page, "ruled");
    expect(await page.locator(".key-panel .facts").textContent(), namespace).toContain(`Can be evicted${shown}`);
  }
});

test("each purge names its scope and its namespace", async () => {
  const outcome = async () => {
    await confirm("Purge");
    await dialog().waitFor({ state: "detached" });
    return await page.locator(".notice.done").textContent();
  };
  await open("named");
  await button("Purge key").click();
  expect(await outcome()).toBe("Purged the key “named” in namespace shop.");
  for (const [namespace, choices, typed, said] of [
    ["shop", ["By prefix"], "a:", "Purged the keys with the prefix “a:” in namespace shop."],
    ["", ["By tag", "Soft purge"], "a, b", "Soft-purged the keys with the tag “a” or “b” in the default namespace."],
    ["other", ["All keys"], undefined, "Purged all keys in namespace other."],
  ] as const) {
    await page.getByRole("textbox", { name: "Namespace" }).fill(namespace);
    await button("Purge").click();
    for (const choice of choices) await dialog().getByLabel(choice).check();
    if (typed !== undefined) await dialog().getByRole("textbox").fill(typed);
    await dialog().getByLabel("I understand").check();
    expect(await outcome()).toBe(said);
  }
});

describe("the operator's place", () => {
  const press = async (...keys: readonly string[]) => {
    for (const key of keys) await page.keyboard.press(key);
  };

  async function list(prefix: string, keys: number): Promise<void> {
    await halo.setMany(Array.from({ length: keys }, (_, at) => [`${prefix}${100 + at}`, 1]));
    await search(prefix);
  }

  test("stays at an open key on the second page after a save", async () => {
    await list("paged:", 120);
    await button("More keys").click();
    await openKey(page, "paged:210");
    await type("222");
    const scrolled = await page.evaluate("scrollY");
    await confirm("Save");
    await shows("222");
    await page.getByRole("row", { name: /^paged:210 3 B/ }).waitFor();
    expect([(await listed()).length, await page.evaluate("scrollY"), await focused()]).toEqual([120, scrolled, "Edit"]);
  });

  test("moves with the keyboard from a key to its panel, and back to the nearest key", async () => {
    await list("tab:", 101);
    await button("tab:101").press("Enter");
    await shows("1");
    await press("Tab");
    expect(await focused()).toBe("Edit");
    await press("Tab", "Tab", "Tab", "Enter");
    await expect.poll(focused).toBe("tab:101");

    await button("More keys").press("Enter");
    await expect.poll(focused).toBe("tab:199");

    await button("tab:150").press("Enter");
    await shows("1");
    await press("Tab", "Tab", "Enter");
    await confirm("Delete");
    await expect.poll(focused).toBe("tab:151");
  });

  test("stays in the row of a button that its own dialog has removed", async () => {
    let leader = 0;
    await page.route("**/admin/v1/events*", (route) => {
      const replicas = [0, 1, 2].map((replica) =>
        replicaView({ replica, role: replica === leader ? "leader" : "follower" }),
      );
      const view = clusterView({ shards: [shardView({ replicas })] });
      return route.fulfill({ body: `retry: 50\nevent: cluster\ndata: ${JSON.stringify(view)}\n\n` });
    });
    await page.route("**/transfer", (route) => route.fulfill({ json: { leader: "r2" } }));
    await page.reload();
    await signIn(page, running.cluster.token);
    await showView(page, "Shards");
    const row = page.getByRole("region", { name: "Replicas of shard 0" }).getByRole("row").last();
    await row.getByRole("button", { name: "Make leader" }).press("Enter");
    await confirm("Transfer leadership");
    await dialog().waitFor({ state: "detached" });
    leader = 2;
    await row.filter({ hasNotText: "follower" }).waitFor();
    expect(await row.locator(":focus").count()).toBe(1);
  });

  test("returns to a button that was disabled while its action ran", async () => {
    await open("refused");
    await type("typed");
    const held = Promise.withResolvers<Route>();
    await interceptOnce(page, "set", held.resolve);
    await confirm("Save");
    const write = await held.promise;
    await expect.poll(focused).toBe("CancelSaving");
    await write.abort();
    await expect.poll(focused).toBe("Save");
  });

  test("has no field that a phone would capitalise or correct", async () => {
    await showView(page, "Keys");
    for (const opener of ["New key", "Purge"]) {
      await button(opener).click();
      await dialog().waitFor();
      const fields = await page.getByRole("textbox").all();
      expect(fields.length).toBeGreaterThan(0);
      for (const field of fields)
        expect([await field.getAttribute("autocapitalize"), await field.getAttribute("autocorrect")]).toEqual([
          "off",
          "off",
        ]);
      await confirm("Cancel");
    }
  });
});

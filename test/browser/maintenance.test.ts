// What an operator does now and then, in a real Chromium: compare the replicas, pause, change how many
// replicas a shard has; and what somebody sees who may only look.

import { createHash } from "node:crypto";
import type { Browser } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import { newToken } from "../../tools/local/token.ts";
import { retryingFetch, startCluster } from "../cluster/support/cluster.ts";
import { TIMEOUT_MS } from "../support/real-time.ts";
import type { TemporaryCluster } from "../support/temporary-cluster.ts";
import { launchChromium } from "./support/chromium.ts";
import { type ConsolePage, openConsole, openSignedIn, showView, signIn, VIEWS } from "./support/console-page.ts";

function scopedToken(id: string, scopes: readonly string[]) {
  const token = `halo_${id}_${newToken()}`;
  return { token, entry: { id, sha256: createHash("sha256").update(token).digest("hex"), scopes } };
}

const watcher = scopedToken("watcher", ["observe"]);
const reader = scopedToken("reader", ["observe", "read"]);
const editor = scopedToken("editor", ["observe", "read", "write"]);
const operator = scopedToken("operator", ["admin"]);
const writer = scopedToken("writer", ["read", "write"]);

let browser: Browser;
let cluster: TemporaryCluster;
let opened: ConsolePage;

beforeAll(async () => {
  const tokens = JSON.stringify([watcher, reader, editor, operator, writer].map(({ entry }) => entry));
  [browser, cluster] = await Promise.all([launchChromium(), startCluster({ vars: { HALO_TOKENS: tokens } })]);
  for (let at = 0; at < 30; at++) await put(`city/${at}`, `value ${at}`);
});

afterEach(async () => {
  const { problems } = opened;
  await opened.close();
  expect(problems).toEqual([]);
});

afterAll(async () => {
  await browser?.close();
  await cluster?.stop();
});

function call(method: string, path: string, body?: string): Promise<Response> {
  const headers = { Authorization: `Bearer ${cluster.token}` };
  return retryingFetch(`${cluster.url}${path}`, { method, headers, ...(body === undefined ? {} : { body }) });
}

async function put(key: string, value: string): Promise<void> {
  const reply = await call("PUT", `/v1/kv/${encodeURIComponent(key)}`, value);
  expect(reply.status, await reply.text()).toBeLessThan(300);
}

describe("an operator", () => {
  beforeEach(async () => {
    opened = await openSignedIn(browser, cluster);
  });

  test("compares the replicas, and reads of each that it agrees", async () => {
    const { page } = opened;
    await showView(page, "Maintenance");
    // On a busy machine, a replica may answer one comparison too late.
    const compare = async () => {
      const answered = page.waitForResponse("**/admin/v1/verify");
      await page.getByRole("button", { name: "Compare", exact: true }).click();
      await answered;
      await page.getByTestId("comparison").getByText("3 replicas are consistent.").waitFor({ timeout: 5_000 });
    };
    await vi.waitFor(compare, TIMEOUT_MS);
    const table = page.getByRole("region", { name: "Comparison results" });
    expect(await table.getByRole("row").filter({ hasText: "yes" }).count()).toBe(3);
  });

  test("pauses background work for four hours, sees until when, and lets it go on", async () => {
    const { page } = opened;
    await showView(page, "Maintenance");
    const state = page.getByTestId("background");
    await page.getByRole("button", { name: "Pause" }).click();
    const dialog = page.getByRole("dialog", { name: "Pause background work" });
    await dialog.getByLabel("Duration").selectOption("4 hours");
    await dialog.getByRole("button", { name: "Pause" }).click();
    await dialog.waitFor({ state: "detached" });
    await state.getByText("It resumes automatically in 4 h").waitFor();
    await page.getByRole("button", { name: "Resume" }).click();
    await state.getByText("Background work is running.").waitFor();
  });
});

test("a token that can write is not called read only", async () => {
  opened = await openSignedIn(browser, { url: cluster.url, token: editor.token });
  expect(await opened.page.getByTestId("read-only").textContent()).toMatch(/^Limited access: token:editor has/);
});

test("a token with only the scope admin is told which scopes the keys need, and the root token is not", async () => {
  opened = await openConsole(browser, cluster);
  const { page } = opened;
  const note = await page.locator("#token-note").textContent();
  await signIn(page, operator.token);
  await showView(page, "Keys");
  expect(await page.getByTestId("read-only").allTextContents()).toEqual([
    "Limited access: token:operator has the scopes admin. It needs read to list and view keys, write to edit keys, and purge to purge.",
  ]);
  expect(note).toContain("it also needs read, write or purge");
  await page.getByRole("button", { name: "Sign out" }).click();
  await signIn(page, cluster.token);
  await page.getByRole("button", { name: "city/0", exact: true }).waitFor();
  expect(await page.getByTestId("read-only").count()).toBe(0);
});

describe("somebody who may only look", () => {
  test("is told which scope lists keys, and not to search", async () => {
    opened = await openSignedIn(browser, { url: cluster.url, token: watcher.token });
    await showView(opened.page, "Keys");
    const list = opened.page.getByRole("region", { name: "Keys", exact: true });
    expect(await list.locator(".empty").textContent()).toMatch(/sign in with a token that also has the read scope/);
  });

  test("sees every view, and no button that changes anything can be pressed; each says why", async () => {
    opened = await openSignedIn(browser, { url: cluster.url, token: watcher.token });
    const { page } = opened;
    await page.getByTestId("read-only").getByText("Read only: token:watcher has the scopes observe.").waitFor();
    const enabled: string[] = [];
    for (const view of VIEWS) {
      await showView(page, view);
      expect(await page.getByRole("alert").count(), view).toBe(0);
      for (const button of await page.getByRole("main").getByRole("button").all()) {
        const text = (await button.textContent()) ?? "";
        if (await button.isEnabled()) enabled.push(text);
        else
          expect([text, await button.getAttribute("title")]).toEqual([
            text,
            expect.stringMatching(/Requires the \w+ scope/),
          ]);
      }
    }
    expect(enabled).toEqual(["Compare"]);
    await page.getByRole("button", { name: "Compare", exact: true }).click();
    await page.getByTestId("comparison").getByText("consistent").waitFor();
  });

  test("finds and reads keys with the scope read beside it", async () => {
    opened = await openSignedIn(browser, { url: cluster.url, token: reader.token });
    const { page } = opened;
    await showView(page, "Keys");
    await page.getByLabel("Key prefix").fill("city/1");
    await page.getByRole("button", { name: "Search" }).click();
    await page.getByRole("button", { name: "city/10", exact: true }).click();
    await page.getByTestId("value").filter({ hasText: "value 10" }).waitFor();
    for (const name of ["New key", "Purge", "Edit", "Delete", "Purge key"]) {
      expect([name, await page.getByRole("button", { name, exact: true }).isDisabled()]).toEqual([name, true]);
    }
  });

  test("is refused with a token that neither observes nor administers, in words that say what is missing", async () => {
    opened = await openConsole(browser, cluster);
    const { page } = opened;
    await signIn(page, writer.token);
    await page.getByRole("alert").filter({ hasText: "requires the admin or observe scope" }).waitFor();
    expect(await page.getByRole("navigation").count()).toBe(0);
  });
});

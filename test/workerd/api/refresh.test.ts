// A loader starts before its call returns, so it sees the variables of its caller as they were during the call.

import { exports } from "cloudflare:workers";
import { expect, test } from "vitest";
import { Halo } from "../../../client/index.ts";
import type { HaloBinding } from "../../../client/wire/transport.ts";
import { embedded } from "../../../worker/index.ts";
import { idempotent, LONG_CLIENT_TIMEOUTS } from "../../support/real-time.ts";

const { HaloEntrypoint } = exports as unknown as { readonly HaloEntrypoint: HaloBinding };
const PAGES = [1, 2, 3];

test.each([
  ["over a binding", HaloEntrypoint, "rpc-list:"],
  ["embedded", embedded, "own-list:"],
])("a loop with a cursor refreshes each key with its own page, %s", async (_, binding, prefix) => {
  const halo = new Halo({ ...LONG_CLIENT_TIMEOUTS, binding: idempotent(binding) });
  const background: Promise<unknown>[] = [];
  const options = {
    consistency: { boundedMs: 1_000 },
    staleWhileRevalidateMs: 600_000,
    waitUntil: (work: Promise<unknown>) => void background.push(work),
  };
  const walk = async (edition: string, ttlMs: number) => {
    const api = async (page: number) => ({ edition, page, next: page + 1 });
    let cursor = 1;
    while (cursor <= PAGES.length)
      cursor = (await halo.getOrSet(`${prefix}${cursor}`, () => api(cursor), { ...options, ttlMs })).next;
    while (background.length > 0) await Promise.all(background.splice(0));
  };
  const stored = () => Promise.all(PAGES.map((page) => halo.getEntry(`${prefix}${page}`, { consistency: "strong" })));
  const pagesOf = (edition: string, isStale: boolean) => PAGES.map((page) => ({ value: { edition, page }, isStale }));

  await walk("first", 500);
  await expect.poll(stored).toMatchObject(pagesOf("first", true));
  await walk("second", 600_000);
  expect(await stored()).toMatchObject(pagesOf("second", false));
});

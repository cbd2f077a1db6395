// A cache does not wait for a shard that is down, but its writes still do.

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { httpCache } from "../../../client/adapters/http.ts";
import { KeyvHalo } from "../../../client/adapters/keyv.ts";
import { Halo, type HaloRequest } from "../../../client/index.ts";
import { OPEN_MS } from "../../../client/requests/edge-circuit.ts";
import { createTestHalo } from "../../../testing/index.ts";
import { later, pass, timed } from "../../support/fake-time.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers().restoreAllMocks());

const PAGE = "https://site.test/page";
const page = () => new Response("page", { headers: { "Cache-Control": "max-age=600" } });

/** The edge refuses each request with a fallback after `refusalMs`. The shard returns in time for all others. */
function deadShard(refusalMs = 0) {
  const [up, down] = [createTestHalo(), createTestHalo()];
  down.faults.unavailable();
  const request = vi.fn(async (sent: HaloRequest) => {
    if (!("Halo-Fallback-After" in sent.headers)) return await up.binding.request(sent);
    await later(refusalMs, 0);
    return await down.binding.request(sent);
  });
  const warn = vi.spyOn(console, "warn").mockReturnValue();
  const background: Promise<void>[] = [];
  const halo = new Halo({ binding: { request }, waitUntil: (work) => background.push(work) });
  return { up, halo, request, warn, settle: () => timed(Promise.all(background)) };
}

test("a refused write of an adapter still replaces the old value", async () => {
  const { up, halo, settle } = deadShard();
  await timed(new KeyvHalo(up).set("k", "old"));
  expect((await timed(new KeyvHalo(halo).set("k", "new"))).result).toBe(false);
  await settle();
  expect((await timed(new KeyvHalo(up).get("k"))).result).toBe("new");
});

test.each([
  ["at once", 0, false],
  ["after the caller's wait", 3_000, false],
  ["after an attempt without a reply", 0, true],
])("race: an invalidation that is refused %s is sent again", async (_, refusalMs, isLost) => {
  const { up, halo, request, settle } = deadShard(refusalMs);
  await timed(httpCache(up).put(PAGE, page()));
  if (isLost) request.mockRejectedValueOnce(new Error("lost"));
  await timed(httpCache(halo).fetch(new Request(PAGE, { method: "POST" }), { fetch: page }));
  await settle();
  expect((await timed(httpCache(up).match(PAGE))).result).toBeUndefined();
});

test("an outage is not logged for every call", async () => {
  const { halo, warn } = deadShard();
  for (const lines of [1, 2]) {
    for (const key of "abc") await timed(halo.getOrSet(key, () => 1));
    expect(warn).toHaveBeenCalledTimes(lines);
    await pass(OPEN_MS);
  }
});

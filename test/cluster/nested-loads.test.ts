// A cached page that shows a cached value, in workerd. Only the runtime can show for which dates and flags it has
// `AsyncLocalStorage`, and that the context follows a handler through its awaits and streams.

import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { expect, onTestFinished, test } from "vitest";
import { DATE_MIN, DATE_TESTED, flagsForNestedLoads, RPC_DATE_MIN } from "../../cli/init/compatibility.ts";
import { buildWorker } from "../../tools/local/build.ts";
import { LOOPBACK } from "../../tools/local/ports.ts";
import { manifestOf } from "../../tools/local/runtime/runtime-plan.ts";

const OBJECT = { type: "durable-object", storage: "sqlite" } as const;
const QUIET = { host: LOOPBACK, cf: false, handleStructuredLogs: () => undefined };

test.each([
  { date: DATE_TESTED, flags: [], shows: "the new menu" },
  { date: DATE_MIN, flags: ["nodejs_compat"], shows: "the new menu" },
  { date: DATE_MIN, flags: [], shows: "the old menu" },
])("at $date with the flags $flags, a page shows $shows after a purge", async ({ date, flags, shows }) => {
  const config = {
    name: "nested",
    compatibilityDate: date,
    compatibilityFlags: flags,
    manifest: manifestOf(await buildWorker("test/cluster/support/nested/worker.ts")),
    env: { HALO_SHARDS: { type: "text", value: "1" }, HALO_REPLICAS: { type: "text", value: "1" } },
    exports: { HaloReplica: OBJECT, HaloDirectory: OBJECT },
  } as const;
  const runtime = new Miniflare({ ...QUIET, workers: [{ config }] });
  onTestFinished(() => runtime.dispose());
  /** Requests the page until its stored copy is fresh, and returns that. */
  const stored = async (page: string) => {
    const visit = async () => {
      const response = await runtime.dispatchFetch(`https://site.test/pages/${page}`);
      return { text: await response.text(), status: response.headers.get("Cache-Status") };
    };
    await expect.poll(visit, { timeout: 60_000 }).toMatchObject({ status: expect.stringMatching(/hit; ttl=[1-9]/) });
    return (await visit()).text;
  };
  let before = "soup";
  expect(await stored("plain")).toBe(before);
  for (const page of ["plain", "streamed"]) {
    const dish = `salad for the ${page} page`;
    await runtime.dispatchFetch("https://site.test/dish", { method: "POST", body: dish });
    expect(await stored(page)).toBe(shows === "the new menu" ? dish : before);
    // The refresh of the menu ends in the background.
    await expect
      .poll(async () => (await runtime.dispatchFetch("https://site.test/menu")).text(), { timeout: 60_000 })
      .toBe(dish);
    before = dish;
  }
});

test("doctor knows for which dates and flags workerd has AsyncLocalStorage, and its advice provides it", async () => {
  const dates = [RPC_DATE_MIN, "2024-09-22", "2024-09-23", "2026-08-03", "2026-08-04"];
  const lists = [[], ["nodejs_als"], ["nodejs_compat"], ["no_nodejs_compat"], ["nodejs_compat", "no_nodejs_compat_v2"]];
  const cases = dates.flatMap((date) =>
    lists.flatMap((flags) => {
      const advised = flagsForNestedLoads(date, flags);
      const asGiven = { date, flags, has: advised === undefined };
      return advised === undefined ? [asGiven] : [asGiven, { date, flags: [...advised], has: true }];
    }),
  );
  const script = `export default {
    fetch: () => Response.json(globalThis.process?.getBuiltinModule?.("node:async_hooks") !== undefined) }`;
  const workers = cases.map(({ date, flags }, at) => ({
    name: `worker-${at}`,
    routes: [`worker-${at}.test/*`],
    modules: true,
    script,
    compatibilityDate: date,
    compatibilityFlags: flags,
  }));
  const runtime = new Miniflare(convertV4MiniflareOptions({ ...QUIET, workers }));
  onTestFinished(() => runtime.dispose());
  const ask = async (at: number) => await (await runtime.dispatchFetch(`http://worker-${at}.test/`)).json();
  expect(await Promise.all(cases.map(async (one, at) => ({ ...one, has: await ask(at) })))).toEqual(cases);
});

// In workerd, requests with their own clients share a circuit and a load, and survive the cancellation of that load.

import { Miniflare } from "miniflare";
import { expect, onTestFinished, test, vi } from "vitest";
import { buildWorker } from "../../tools/local/build.ts";
import { LOOPBACK } from "../../tools/local/ports.ts";
import { manifestOf } from "../../tools/local/runtime/runtime-plan.ts";
import { readWorkerConfig } from "../../tools/local/worker-config.ts";

const CALLERS = 5;

test("race: one of the waiting requests takes over the load of a cancelled request", async () => {
  const manifest = manifestOf(await buildWorker("test/cluster/support/outage/worker.ts"));
  const config = { name: "outage", compatibilityDate: readWorkerConfig().compatibilityDate, manifest };
  const runtime = new Miniflare({
    host: LOOPBACK,
    cf: false,
    handleStructuredLogs: () => undefined,
    workers: [{ config }],
  });
  onTestFinished(() => runtime.dispose());
  const ask = async (path: string) => await (await fetch(new URL(path, await runtime.ready))).text();
  const state = async () => JSON.parse(await ask("/"));

  expect(await ask("/page?load=abandoned")).toBe("abandoned");
  const replies = Array.from({ length: CALLERS }, (_, at) => ask(`/page?load=${at}`));
  await vi.waitFor(async () => expect(await state()).toMatchObject({ loads: 2, fallbacks: CALLERS + 1 }), 30_000);
  await ask("/finish");
  expect([...new Set(await Promise.all(replies))]).toEqual([expect.stringMatching(/^\d$/)]);
  // On a slow machine, one of the callers may have probed Halo.
  expect(await state()).toMatchObject({ loads: 2, skips: expect.toSatisfy((skips) => skips >= CALLERS - 1) });
});

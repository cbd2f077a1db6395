// The differential test: Halo and the runtime's KV binding with Miniflare's storage get the same random calls in workerd.
// test/workerd/api/kv.test.ts has the cases that are too large or too exact for chance, and the known differences.

import { Miniflare } from "miniflare";
import { expect, onTestFinished, test } from "vitest";
import { buildWorker } from "../../tools/local/build.ts";
import { LOOPBACK } from "../../tools/local/ports.ts";
import { manifestOf } from "../../tools/local/runtime/runtime-plan.ts";
import { readWorkerConfig } from "../../tools/local/worker-config.ts";
import { IS_FULL_EFFORT, scaled } from "../support/effort.ts";

const OPERATIONS_PER_REQUEST = 250;
const OBJECT = { type: "durable-object", storage: "sqlite" } as const;

test.each([
  {
    operations: scaled(7_000 / OPERATIONS_PER_REQUEST) * OPERATIONS_PER_REQUEST,
    args: "usual",
    read: undefined,
    kindsOfErrors: 20,
  },
  {
    operations: scaled(2_500 / OPERATIONS_PER_REQUEST) * OPERATIONS_PER_REQUEST,
    args: "any",
    read: undefined,
    kindsOfErrors: 20,
  },
  { operations: 500, args: "any", read: "kv", kindsOfErrors: 10 },
] as const)(
  "$operations calls with $args arguments have the same outcomes in KV and in Halo (read: $read)",
  { timeout: 900_000 },
  async ({ operations, args, read, kindsOfErrors }) => {
    const config = {
      name: "kv",
      compatibilityDate: readWorkerConfig().compatibilityDate,
      manifest: manifestOf(await buildWorker("test/cluster/support/kv/worker.ts")),
      // Two shards, so that listings and reads of several keys are merged.
      env: {
        KV: { type: "kv", id: "reference" },
        REPLACED: { type: "kv", id: "replaced" },
        HALO_KV: { type: "json", value: { REPLACED: { namespace: "kv", ...(read && { read }) } } },
        HALO_SHARDS: { type: "text", value: "2" },
        HALO_REPLICAS: { type: "text", value: "1" },
      },
      exports: { HaloReplica: OBJECT, HaloDirectory: OBJECT },
    } as const;
    const runtime = new Miniflare({
      host: LOOPBACK,
      cf: false,
      handleStructuredLogs: () => undefined,
      workers: [{ config }],
    });
    onTestFinished(() => runtime.dispose());
    const errors: string[] = [];
    for (let first = 0; first < operations; first += OPERATIONS_PER_REQUEST) {
      const body = JSON.stringify({ args, first, count: OPERATIONS_PER_REQUEST });
      const response = await fetch(await runtime.ready, { method: "POST", body });
      const found = (await response.json()) as { readonly differences: string[]; readonly errors: string[] };
      // Shortens the runs of one character in long keys and values.
      expect(found.differences.map((text) => text.replaceAll(/(.{1,5}?)\1{20,}/g, "$1…")).join("\n")).toBe("");
      errors.push(...found.errors);
    }
    // The calls must be mostly valid, and invalid in many ways.
    expect(errors.length / operations).toSatisfy((share) => share > 0.1 && share < 0.5);
    if (!IS_FULL_EFFORT) return;
    expect(new Set(errors.map((text) => /^\w+: (?:KV \w+ failed: \d+)?\D{1,40}/.exec(text)?.[0])).size).toBeGreaterThan(
      kindsOfErrors,
    );
  },
);

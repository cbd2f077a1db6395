// Mutants of relays. The deployment simulation searches for them.

import type { Mutant } from "./mutate.ts";

export const RELAYS: readonly Mutant[] = [
  {
    name: "relay-shares-call-that-has-left",
    mistake: "a read that arrives at a relay during a call gets the result of that call",
    file: "worker/shards/relay/read-lanes.ts",
    find: "this.#answer(lane, served, batch, result);",
    replace: "this.#answer(lane, [...this.#lanesOf(lane.awaited).callersOf(lane.name)], batch, result);",
    also: {
      file: "worker/shards/relay/lanes.ts",
      find: "  has(name: string): boolean {",
      replace: "  callersOf(name: string) { return this.#lanes.get(name) ?? []; }\n  has(name: string): boolean {",
    },
    deployment: { workloads: ["hits"], faults: [] },
  },
  {
    name: "merged-read-passes-intent",
    mistake: "a relay's batch reads a key that a transaction has locked",
    file: "durable/shard/reads/merged-path.ts",
    find: "access.wouldWait([key], { ...view, maxStaleMs }, level)",
    replace: "false",
    deployment: { workloads: ["hits"], faults: ["late_commits"] },
  },
  {
    name: "merged-read-ignores-bound",
    mistake: "a relay's batch accepts data of any age, whatever the bounds of its readers",
    file: "worker/shards/relay/merging.ts",
    find: "boundMs = Math.min(boundMs, read.boundMs ?? 0);",
    replace: "boundMs = 3_600_000;",
    deployment: { workloads: ["hits"], faults: [] },
  },
];

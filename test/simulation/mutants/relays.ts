// Mutants of relays. The deployment simulation searches for them.

import type { Mutant } from "./mutate.ts";

export const RELAYS: readonly Mutant[] = [
  {
    name: "relay-shares-call-that-has-left",
    mistake: "a read that arrives at a relay during a call gets the result of that call",
    file: "worker/shards/relay/relay.ts",
    find: "const waiting = callers.filter((caller) => this.#isWaiting(caller));",
    replace: "const waiting = [...this.#callers.values()].filter(({ lane }) => lane === sender.lane);",
    deployment: { workloads: ["hits"], faults: [] },
  },
];

// Mutants of read replicas.

import type { Mutant } from "./mutate.ts";

export const READ_REPLICAS: readonly Mutant[] = [
  {
    name: "ships-uncommitted-entries",
    mistake: "a read replica receives uncommitted entries as committed",
    file: "durable/shard/log-shipping/shipper.ts",
    find: "this.#core.entries(from, commitIndex, ",
    replace: "this.#core.entries(from, this.#core.status.lastIndex, ",
    workload: "readers",
  },
  {
    name: "fresh-with-entries-missing",
    mistake: "a read replica counts as fresh after receiving only some of the committed entries",
    file: "durable/shard/log-shipping/receiver.ts",
    find: "const isComplete = lastIndex >= commit;",
    replace: "const isComplete = true;",
    workload: "readers",
  },
  {
    name: "visible-before-lease-holders",
    mistake: "a write is visible before a read replica with a lease has it",
    file: "durable/shard/mechanisms/held-replies.ts",
    find: "return this.settled(shownBy(reply))?.then(() => reply) ?? reply;",
    replace: "return reply;",
    workload: "readers",
  },
  {
    name: "new-leader-ignores-read-leases",
    mistake: "a new leader exposes writes before its predecessor's read leases have expired",
    file: "durable/shard/log-shipping/read-leases.ts",
    find: "mayBeOut ? nowMs + SETTLED_AFTER_MS : Number.NEGATIVE_INFINITY",
    replace: "Number.NEGATIVE_INFINITY",
    workload: "readers",
  },
];

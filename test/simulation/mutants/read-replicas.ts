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
];

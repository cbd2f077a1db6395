// Mutants of what a full quota or storage budget still does: it remembers chosen keys, has a reserve, refuses cheaply, and
// gives each write a true answer.

import type { Mutant } from "./mutate.ts";

const deployment = { workloads: ["capacity"], faults: [] };

export const FULL_LIMITS: readonly Mutant[] = [
  {
    name: "chosen-key-gives-way",
    mistake: "ordinary writes displace the idempotency record of a key that the application has chosen",
    file: "worker/v1/kv/idempotency.ts",
    find: 'actsTwice(mutation) ? "kept" : undefined',
    replace: "undefined",
    deployment,
  },
  {
    name: "full-limit-has-no-reserve",
    mistake: "a full limit refuses counters, locks and rate limits like any other data",
    file: "durable/shard/admission/reserve.ts",
    find: "return lacks.find((lack) => added[lack.purpose] > 0 && lack.missingBytes > 0);",
    replace: 'return { purpose: "data", missingBytes };',
    deployment,
  },
  {
    name: "passes-are-not-paced",
    mistake: "each refused write causes a pass over all rows while values keep expiring",
    file: "durable/shard/admission/pass-pace.ts",
    find: "const MS_PER_ROW = 1_000;",
    replace: "const MS_PER_ROW = 0;",
    deployment,
  },
  {
    name: "compaction-counts-orphans-again",
    mistake: "a compaction adds the parts that it meets to the collector's sum, so that writes wait for them for ever",
    file: "durable/shard/maintenance/full-collection.ts",
    find: "new OrphanList()",
    replace: "new OrphanList(deps.passes.orphans.kept)",
    also: {
      file: "durable/shard/admission/orphan-list.ts",
      find: "readonly #kept = new ByteSums();",
      replace: "readonly #kept; constructor(kept = new ByteSums()) { this.#kept = kept; }",
    },
    deployment,
  },
  {
    name: "replaced-parts-block-writes",
    mistake: "beside a full cache, the parts of replaced values count as removed, but stay",
    file: "durable/shard/admission/admission.ts",
    find: "passes.orphans.want({ namespace, bytes: missingBytes, isKept: false });",
    replace: "void missingBytes;",
    deployment,
  },
  {
    name: "volume-refuses-mixed-transaction",
    mistake: "a nearly full volume refuses a transaction with kept data because it also has an evictable value",
    file: "durable/shard/admission/admission.ts",
    find: 'growths.length > 0 && !growths.some((one) => kept.isKeptWrite(one, "budget"));',
    replace: 'growths.some((one) => !kept.isKeptWrite(one, "budget"));',
    deployment,
  },
];

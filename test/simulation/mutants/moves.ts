// Mutants of slot moves.

import type { Mutant } from "./mutate.ts";

export const MOVES: readonly Mutant[] = [
  {
    name: "two-owners",
    mistake: "the target owns the slot once its data is sealed, before the source has decided",
    file: "durable/store/commands/moves.ts",
    find: 'return isWhole ? advance(work, mutation, ["importing"], "sealed") : "refused";',
    replace:
      'const sealed = isWhole ? advance(work, mutation, ["importing"], "owned") : "refused";\n      return typeof sealed === "string" ? sealed : { ...sealed, since: mutation.move };',
    workload: "reshard",
  },
  {
    name: "lost-tail",
    mistake: "writes during a slot's transfer are not sent again, and the target does not notice",
    file: "durable/shard/moves/slot-transfer.ts",
    find: "if (slot === this.slot) this.#changed.add(key);",
    replace: 'if (slot === this.slot && this.#nextKey === "") this.#changed.add(key);',
    workload: "reshard",
    also: {
      file: "durable/store/commands/moves.ts",
      find: "const isWhole = known?.chunks === chunks && known.rows === rows && known.digest === digest;",
      replace: "const isWhole = known !== undefined && chunks + rows + digest >= 0;",
    },
  },
  {
    name: "flip-before-tail",
    mistake: "the slot is not frozen before ownership changes",
    file: "durable/store/state/slots.ts",
    find: 'if (state === "frozen") return "moving";',
    replace: "",
    workload: "reshard",
    also: {
      file: "durable/store/commands/moves.ts",
      find: "const isWhole = known?.chunks === chunks && known.rows === rows && known.digest === digest;",
      replace: "const isWhole = known !== undefined && chunks + rows + digest >= 0;",
    },
  },
  {
    name: "resurrected-after-cancel",
    mistake: "the data of a cancelled move is reused by the next one, which resurrects deleted keys",
    file: "durable/store/state/slots.ts",
    find: "return base === undefined || revisionOf(row) >= base;",
    replace: "return base === undefined || revisionOf(row) >= 0;",
    workload: "reshard",
    also: {
      file: "durable/store/commands/moves.ts",
      find: "const isWhole = known?.chunks === chunks && known.rows === rows && known.digest === digest;",
      replace: "const isWhole = known !== undefined && chunks + rows + digest >= 0;",
    },
  },
  {
    name: "tag-generation-not-moved",
    mistake: "rows move to the target without the purges that apply to them",
    file: "durable/shard/moves/slot-transfer.ts",
    find: "const shown = row === undefined ? undefined : this.#store.shardMetadata.survivor(row);",
    replace: "const shown = row;",
    workload: "reshard",
    also: {
      file: "durable/store/commands/moves.ts",
      find: "const isWhole = known?.chunks === chunks && known.rows === rows && known.digest === digest;",
      replace: "const isWhole = known !== undefined && chunks + rows + digest >= 0;",
    },
  },
  {
    name: "idempotency-not-moved",
    mistake: "idempotency records do not move with their slot",
    file: "durable/store/commands/moves.ts",
    find: "for (const record of mutation.records) remember(record);",
    replace: "for (const record of mutation.records) if (record.sequence < 0) remember(record);",
    workload: "reshard",
  },
  {
    name: "wrong-epoch-write",
    mistake: "a former owner accepts writes that were routed by an old epoch",
    file: "durable/store/store.ts",
    find: "if (refusal !== undefined) return { kind: refusal };",
    replace: 'if (refusal === "moving") return { kind: refusal };',
    workload: "reshard",
    also: {
      file: "durable/shard/mechanisms/request-guard.ts",
      find: "const isOwned = slots.isBootstrapped ? slots.owns(slot) : isListed;",
      replace: "const isOwned = slots.isBootstrapped || isListed;",
    },
  },
  {
    name: "answers-while-copying",
    mistake: "the target serves reads of a slot that it has not fully received",
    file: "durable/shard/mechanisms/request-guard.ts",
    find: "const isOwned = slots.isBootstrapped ? slots.owns(slot) : isListed;",
    replace: "const isOwned = slots.isBootstrapped ? slots.owns(slot) || slots.isArriving(slot) : isListed;",
    workload: "reshard",
  },
  {
    name: "versions-restart-on-target",
    mistake: "the target does not continue the source's versions, so fencing tokens go back",
    file: "durable/store/commands/moves.ts",
    find: "work.raiseTo(revision);",
    replace: "work.raiseTo(revision > 0 ? 0 : revision);",
    workload: "reshard",
  },
  {
    name: "former-owner-answers",
    mistake: "a follower serves a slot that has returned to its shard from the state before it left",
    file: "durable/shard/mechanisms/request-guard.ts",
    find: "if (isOwned && slots.ownedSince(slot) >= movedAt) return undefined;",
    replace: "if (isOwned) return undefined;",
    workload: "handover",
  },
];

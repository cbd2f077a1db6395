import { beforeEach, describe, expect, test } from "vitest";
import {
  FILL_LEASES_MAX,
  FILL_NAMES_CHARS_MAX,
  type FillLease,
  FillLeases,
} from "../../../durable/shard/mechanisms/fill-leases.ts";
import type { KeyMutation, Mutation, Outcome } from "../../../durable/store/command.ts";
import { collidingKeys } from "../../support/colliding-keys.ts";
import {
  append,
  increment,
  OneShard,
  prefix,
  purge,
  put,
  releaseFill,
  remove,
  SLOT,
  START_MS,
  tag,
  touch,
  transaction,
} from "../store/one-shard.ts";

const UNTIL_MS = START_MS + 100;

let shard: OneShard;
let core: { status: { term: number } };
let rights: FillLeases;

beforeEach(() => {
  shard = new OneShard();
  core = { status: { term: 1 } };
  rights = new FillLeases({ core, store: shard.store });
});

/** Applies a mutation as the commit pipeline does. */
function apply(mutation: Mutation): Outcome {
  const outcome = shard.do(mutation);
  rights.applied();
  return outcome;
}

function grant(key: string, more: Partial<FillLease> = {}): FillLease | undefined {
  return rights.grant({ slot: SLOT, key, holder: "h", tags: [], untilMs: UNTIL_MS, ...more }, START_MS);
}

function tokenOf(key: string, more: Partial<FillLease> = {}): number {
  return grant(key, more)?.token ?? 0;
}

describe("a right", () => {
  test("is in force until its end, and until the key is written or purged", () => {
    tokenOf("a", { tags: ["t"] });
    expect([rights.find("a", UNTIL_MS - 1), rights.find("a", UNTIL_MS)]).toMatchObject(
      [{ key: "a" }, undefined].slice(0, 2),
    );
    for (const end of [put("a", "1"), purge(prefix("a")), purge(tag("t"), true)]) {
      tokenOf("a", { tags: ["t"] });
      apply(put("b", "1"));
      expect(rights.find("a", START_MS)).toBeDefined();
      apply(end);
      expect(rights.find("a", START_MS)).toBeUndefined();
    }
  });

  test("has a higher token than the one before, even if nothing has changed in between", () => {
    const first = tokenOf("a");
    expect(tokenOf("a")).toBeGreaterThan(first);
  });

  test("ends early only with its own token", () => {
    const [one, other] = [tokenOf("a"), tokenOf("b")];
    const release = (token: number) => rights.admit(releaseFill("a", token), START_MS);
    expect([other, one, one].map(release)).toEqual(
      [false, true, false].map((existed) => ({ outcome: { kind: "fill_released", existed } })),
    );
    expect(rights.find("b", START_MS)).toBeDefined();
  });
});

describe("a loaded value", () => {
  const load = (fillToken: number) => rights.admit(put("a", "new", { fillToken }), START_MS);
  const refused = { outcome: { kind: "fill_refused" } };

  test("gets the tags of the value that it replaces", () => {
    expect(load(tokenOf("a", { tags: ["t"] }))).toMatchObject({ mutation: { replacedTags: ["t"] } });
  });

  test.each([false, true])("is refused after a purge of a tag that the old value lacks, soft: %s", (isSoft) => {
    const mutation = put("a", "new", { fillToken: tokenOf("a"), tags: ["new"] });
    apply(purge(tag("new"), isSoft));
    const admitted = rights.admit(mutation, START_MS);
    expect("mutation" in admitted && apply(admitted.mutation)).toEqual(refused.outcome);
  });

  test("is refused under the right of another key, and if another caller has the right by now", () => {
    const late = tokenOf("a");
    expect(load(tokenOf("b"))).toEqual(refused);
    tokenOf("a");
    expect(load(late)).toEqual(refused);
  });

  test("under the lease of an earlier leader is left to the log, even if another caller has a lease by now", () => {
    const token = tokenOf("a", { tags: ["t"] });
    core.status.term += 1;
    expect(rights.find("a", START_MS)).toBeUndefined();
    expect(load(token)).toEqual({ mutation: put("a", "new", { fillToken: token, replacedTags: undefined }) });
    tokenOf("a");
    expect(load(token)).toHaveProperty("mutation");
  });

  test("that was stored before gets its first outcome", () => {
    const idempotency = { id: "i", fingerprint: "f" };
    const mutation = put("a", "new", { fillToken: tokenOf("a"), idempotency });
    const store = () => {
      const admitted = rights.admit(mutation, START_MS);
      return "mutation" in admitted ? apply(admitted.mutation) : admitted;
    };
    const first = store();
    expect(first).toMatchObject({ kind: "stored" });
    expect(store()).toEqual(first);
  });
});

describe.each<[string, (fillToken: number) => KeyMutation]>([
  ["stored", (fillToken) => put("a", "loaded", { fillToken })],
  ["deleted", (fillToken) => remove("a", { fillToken })],
])("a load that ends as %s", (done, ending) => {
  const COLLISIONS = collidingKeys("a").map((key) => put(key, "1"));
  const MOVE = { kind: "move", slot: SLOT, move: 1, attempt: 1 } as const;
  const ATTEMPT = { id: "attempt", slot: SLOT + 1, since: 0 };
  const PREPARE: Mutation = {
    kind: "prepare",
    attempt: ATTEMPT,
    hasElse: false,
    transaction: transaction({ onSuccess: [put("a", "2")] }),
  };
  const EVICTION: Mutation = { kind: "reclaim", rows: [{ slot: SLOT, key: "a", version: 1 }], evicts: true };
  const CHANGES: [string, Mutation[]][] = [
    ["a put", [put("a", "2")]],
    ["a delete", [remove("a")]],
    ["a delete of nothing", [EVICTION, remove("a")]],
    ["a put that was evicted since", [put("a", "2"), { ...EVICTION, rows: [{ slot: SLOT, key: "a", version: 2 }] }]],
    ["an increment", [increment("a", "1")]],
    ["an append", [append("a", "2")]],
    ["a soft purge of the key", [touch("a", { softens: true })]],
    ["a transaction", [transaction({ onSuccess: [put("a", "2")] })]],
    ["a soft purge of the old tag", [purge(tag("old"), true)]],
    ["a purge of a prefix", [purge(prefix("a"))]],
    ["a purge that was forgotten", [purge(prefix("a")), { kind: "forget_purges", revision: 99 }]],
    ["a jump of the revision", [{ kind: "raise_revision", revision: 1_000 }]],
    [
      "the arrival of the slot",
      [
        { kind: "bootstrap_slots", slots: new Uint8Array(128) },
        { ...MOVE, step: "import", from: 1 },
        { ...MOVE, step: "seal", chunks: 0, rows: 0, digest: 0 },
        { ...MOVE, step: "own", revision: 0 },
      ],
    ],
  ];
  let token: number;

  beforeEach(() => {
    apply(put("a", "1", { tags: ["old"] }));
    token = tokenOf("a", { tags: ["old"] });
  });

  /** Ends the load. `proposed`: the entries that the leader applies between its own check and the load's entry. */
  function end(proposed: readonly Mutation[] = []): string {
    const admitted = rights.admit(ending(token), START_MS);
    proposed.forEach(apply);
    return ("mutation" in admitted ? apply(admitted.mutation) : admitted.outcome).kind;
  }

  test.each<[string, Mutation[]]>([
    ["nothing else", []],
    ["a touch", [touch("a", { ttlMs: 5 })]],
    ["the eviction of the old value", [EVICTION]],
    ["a put that was refused", [put("a", "2", { ifMatch: [99] })]],
    ["a transaction that failed", [transaction({ onSuccess: [put("a", "2"), remove("a", { ifMatch: [99] })] })]],
    ["a purge of another tag", [purge(tag("other"))]],
  ])("succeeds after applied writes of colliding keys and %s", (_what, mutations) => {
    [...COLLISIONS, ...mutations].forEach(apply);
    expect(rights.find("a", START_MS)).toBeDefined();
    expect(end()).toBe(done);
  });

  test.each(CHANGES)("is refused after %s, which the leader has applied", (_what, mutations) => {
    [...mutations, put("b", "1")].forEach(apply);
    expect(end()).toBe("fill_refused");
  });

  test.each(CHANGES)("is refused after %s, which the leader has only proposed", (_what, mutations) => {
    expect(end(mutations)).toBe("fill_refused");
  });

  test("is refused after the commit of a transaction across shards", () => {
    const vote = apply(PREPARE);
    const commit = { stamp: vote.kind === "vote" ? (vote.stamp ?? 0) : 0, succeeded: true };
    apply({ kind: "finish", id: ATTEMPT.id, slot: SLOT, commit });
    expect([shard.text("a"), end()]).toEqual(["2", "fill_refused"]);
  });

  test("is refused after a write that reached this replica in a snapshot, while another one led", () => {
    core.status.term += 1;
    shard.do(put("a", "2"));
    core.status.term += 1;
    expect(end()).toBe("fill_refused");
  });

  test("may be refused for colliding keys whose writes the leader has only proposed", () => {
    expect(end(COLLISIONS)).toBe("fill_refused");
    // The edge then releases the lease. After an `unstored` load, the waiting callers would all load together.
    rights.admit({ ...releaseFill("a", token), result: "unstored" }, START_MS);
    expect(rights.streakOf("a", START_MS)?.result).not.toBe("unstored");
  });
});

test("the remembered outcome of a release says that the lease existed, after writes of colliding keys too", () => {
  const release = { ...releaseFill("a", tokenOf("a")), idempotency: { id: "i", fingerprint: "f" } };
  for (const key of collidingKeys("a")) apply(put(key, "1"));
  const admitted = rights.admit(release, START_MS);
  expect("mutation" in admitted && apply(admitted.mutation)).toEqual({ kind: "fill_released", existed: true });
});

describe("capacity", () => {
  test("is limited, and leases that are not in force free capacity", () => {
    for (let index = 0; index < FILL_LEASES_MAX; index++) expect(grant(`k${index}`)).toBeDefined();
    expect(grant("one more")).toBeUndefined();
    apply(put("k0", "1"));
    expect(grant("one more")).toBeDefined();
  });

  test("is left for other callers, even with the longest keys", () => {
    for (const pad of [1, 1_000]) {
      core.status.term += 1;
      const ask = (name: string, owner?: string) => grant(name.padStart(pad, "k"), { owner }) !== undefined;
      let held = 0;
      while (ask(`a${held}`, "token:a")) held += 1;
      expect(held).toBeLessThanOrEqual(Math.min(FILL_LEASES_MAX, FILL_NAMES_CHARS_MAX / pad) / 2);
      expect([ask("b", "token:b"), ask("root")]).toEqual([true, true]);
    }
  });
});

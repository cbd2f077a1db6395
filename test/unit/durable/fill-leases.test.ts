import { beforeEach, describe, expect, test } from "vitest";
import { backoffEndMs, isPassing } from "../../../durable/shard/mechanisms/fill-backoff.ts";
import {
  FILL_LEASES_MAX,
  FILL_NAMES_CHARS_MAX,
  type FillLease,
  FillLeases,
} from "../../../durable/shard/mechanisms/fill-leases.ts";
import type { KeyMutation, Mutation, Outcome } from "../../../durable/store/command.ts";
import type { OperationMutation } from "../../../durable/store/commands/registry.ts";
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
  rights = new FillLeases({ core, store: shard.store, purgeBarriers: { raised: () => [] }, ports: {} });
});

/** Applies a mutation as the commit pipeline does. */
function apply(mutation: Mutation): Outcome {
  const outcome = shard.do(mutation);
  rights.applied();
  return outcome;
}

/** Applies the mutations as one log entry. */
function applyTogether(...mutations: Mutation[]): void {
  shard.apply(START_MS, ...mutations);
  rights.applied();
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

const ATTEMPT = { id: "attempt", slot: SLOT + 1, since: 0 };
const OTHER_KEY = put("b", "1");

type Branch = "onSuccess" | "onFailure";

/** A transaction that takes this branch in this shard. */
function taking(branch: Branch, ...operations: OperationMutation[]) {
  const compare = branch === "onFailure" ? [{ slot: SLOT, key: "absent", ifMatch: [99] }] : [];
  return transaction({ compare, [branch]: operations });
}

/** Commits a branch in the shard that coordinates a transaction across shards. */
function coordinate(branch: Branch, operation: OperationMutation): void {
  const votes = { holds: branch === "onSuccess", onSuccess: [], onFailure: [], participants: [] };
  const attempt = { ...ATTEMPT, slot: SLOT };
  apply({ kind: "decide", attempt, transaction: transaction({ [branch]: [OTHER_KEY, operation] }), votes });
}

/** Prepares a branch in a participant of a transaction across shards, and ends the transaction as `decision` says. */
function participate(branch: Branch, operation: OperationMutation, decision: Branch | "abort" = branch): void {
  const part = transaction({ [branch]: [OTHER_KEY, operation] });
  const vote = apply({ kind: "prepare", attempt: ATTEMPT, hasElse: true, transaction: part });
  if (vote.kind !== "vote" || vote.stamp === undefined) throw new Error(`expected a vote, got ${vote.kind}`);
  const commit = decision === "abort" ? undefined : { stamp: vote.stamp, succeeded: decision === "onSuccess" };
  apply({ kind: "finish", id: ATTEMPT.id, slot: SLOT, commit });
}

/** The ways in which any mutation reaches the store. */
const LOG_ROUTES: [string, (change: Mutation) => unknown][] = [
  ["alone", apply],
  ["behind another key in one log entry", (change) => applyTogether(OTHER_KEY, change)],
  ["before another key in one log entry", (change) => applyTogether(change, OTHER_KEY)],
  [
    "behind another leased key in one log entry",
    (change) => {
      tokenOf(OTHER_KEY.key);
      applyTogether(OTHER_KEY, change);
    },
  ],
];

/** The ways in which an operation reaches the store. */
const ROUTES: [string, (change: OperationMutation) => unknown][] = [
  ...LOG_ROUTES,
  ...(["onSuccess", "onFailure"] as const).flatMap((branch): typeof ROUTES => [
    [`in ${branch} of a transaction in one shard`, (change) => apply(taking(branch, OTHER_KEY, change))],
    [`in ${branch} of a transaction across shards, as coordinator`, (change) => coordinate(branch, change)],
    [`in ${branch} of a transaction across shards, as participant`, (change) => participate(branch, change)],
  ]),
];

/** The ways in which an operation is in the log, but takes no effect. */
const DEAD_ENDS: typeof ROUTES = [
  ["whose condition fails", (change) => apply({ ...change, ifMatch: [99] })],
  ["in a transaction that fails", (change) => apply(taking("onSuccess", change, remove("b", { ifMatch: [99] })))],
  ["in the branch that a transaction does not take", (change) => apply(transaction({ onFailure: [change] }))],
  ["in the branch that a participant does not take", (change) => participate("onSuccess", change, "onFailure")],
  ["in a transaction across shards that is aborted", (change) => participate("onSuccess", change, "abort")],
];

/** The type requires a row for each new operation. */
const KEY_CHANGES = Object.values({
  put: ["a put", put("a", "2")],
  delete: ["a delete", remove("a")],
  touch: ["a soft purge of the key", touch("a", { softens: true })],
  increment: ["an increment", increment("a", "1")],
  append: ["an append", append("a", "2")],
} satisfies Record<OperationMutation["kind"], [string, OperationMutation]>);

const PURGES = [false, true].flatMap((isSoft) =>
  Object.entries({ "the old tag": tag("old"), "a prefix": prefix("a"), "the namespace": prefix("") }).map(
    ([name, scope]): [string, Mutation] => [`a ${isSoft ? "soft" : "hard"} purge of ${name}`, purge(scope, isSoft)],
  ),
);

/** Combines each change with each route. A row has their names, and a function that applies the change. */
function byEach<M>(changes: readonly [string, M][], routes: readonly [string, (change: M) => unknown][]) {
  return changes.flatMap(([what, change]) =>
    routes.map(([route, send]): [string, () => unknown] => [`${what} ${route}`, () => send(change)]),
  );
}

describe.each<[string, (fillToken: number) => KeyMutation]>([
  ["stored", (fillToken) => put("a", "loaded", { fillToken })],
  ["deleted", (fillToken) => remove("a", { fillToken })],
])("a load that ends as %s", (done, ending) => {
  const COLLISIONS = collidingKeys("a").map((key) => put(key, "1"));
  const MOVE = { kind: "move", slot: SLOT, move: 1, attempt: 1 } as const;
  const EVICTION: Mutation = { kind: "reclaim", rows: [{ slot: SLOT, key: "a", version: 1 }], evicts: true };
  const SEQUENCES: [string, Mutation[]][] = [
    ["a put that was evicted since", [put("a", "2"), { ...EVICTION, rows: [{ slot: SLOT, key: "a", version: 2 }] }]],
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
  const CHANGES = [
    ...byEach(KEY_CHANGES, ROUTES),
    ...byEach(PURGES, LOG_ROUTES),
    ...SEQUENCES.map(([what, mutations]) => [what, () => mutations.forEach(apply)] as const),
  ];
  let token: number;

  beforeEach(() => {
    apply(put("a", "1", { tags: ["old"] }));
    token = tokenOf("a", { tags: ["old"] });
  });

  /** Ends the load. `applyProposed` applies the entries between the leader's own check and the load's entry. */
  function end(applyProposed?: () => unknown): string {
    const admitted = rights.admit(ending(token), START_MS);
    applyProposed?.();
    return ("mutation" in admitted ? apply(admitted.mutation) : admitted.outcome).kind;
  }

  test.each<[string, Mutation[]]>([
    ["nothing else", []],
    ["the eviction of the old value", [EVICTION]],
    ["a purge of another tag", [purge(tag("other"))]],
  ])("succeeds after applied writes of colliding keys and %s", (_what, mutations) => {
    [...COLLISIONS, ...mutations].forEach(apply);
    expect(rights.find("a", START_MS)).toBeDefined();
    expect(end()).toBe(done);
  });

  test.each([...byEach([["a touch", touch("a", { ttlMs: 5 })]], ROUTES), ...byEach(KEY_CHANGES, DEAD_ENDS)])(
    "succeeds after applied writes of colliding keys and %s",
    (_what, change) => {
      COLLISIONS.forEach(apply);
      change();
      expect(end()).toBe(done);
    },
  );

  test.each(CHANGES)("is refused after %s, which the leader has applied", (_what, change) => {
    change();
    apply(put("c", "1"));
    expect([rights.find("a", START_MS), end()]).toEqual([undefined, "fill_refused"]);
  });

  test.each(CHANGES)("changes no value after %s, which the leader has only proposed", (what, change) => {
    // The log checks a delete against the tags of the live value. A hard purge leaves none, and so nothing to delete.
    const isHarmless = done === "deleted" && what.startsWith("a hard purge of the old tag");
    expect(end(change)).toBe(isHarmless ? done : "fill_refused");
  });

  // A touch of a missing key makes its transaction fail.
  test.each(
    KEY_CHANGES.flatMap((row) => byEach<OperationMutation>([row], row[1].kind === "touch" ? LOG_ROUTES : ROUTES)),
  )("is refused after %s, even if the key had no value", (_what, change) => {
    apply(EVICTION);
    expect(shard.row("a")).toBeUndefined();
    change();
    expect(end()).toBe("fill_refused");
  });

  test("is refused after a write that reached this replica in a snapshot, while another one led", () => {
    core.status.term += 1;
    shard.do(put("a", "2"));
    core.status.term += 1;
    expect(end()).toBe("fill_refused");
  });

  test("may be refused for colliding keys whose writes the leader has only proposed", () => {
    expect(end(() => COLLISIONS.forEach(apply))).toBe("fill_refused");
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

describe("the streak of loads that have stored nothing", () => {
  const release = (token: number, result: "failed" | "unstored" | undefined, clockMs = START_MS) =>
    rights.admit({ ...releaseFill("a", token), ...(result && { result }) }, clockMs);

  test.for(["before", "after"])(
    "notes a purge that is applied %s the value's admission, which starts no pause",
    (when) => {
      for (const count of [1, 2, 3]) {
        const token = tokenOf("a");
        if (when === "before") apply(purge(tag("new")));
        rights.admit(put("a", "1", { fillToken: token, tags: ["new"] }), START_MS);
        if (when === "after") apply(purge(tag("new")));
        release(token, "unstored");
        const streak = rights.streakOf("a", START_MS);
        expect(streak).toEqual({ result: "purged", count, endMs: START_MS });
        expect([isPassing(streak, START_MS), backoffEndMs(streak, false)]).toEqual([count > 1, 0]);
      }
    },
  );

  test("does not blame a purge of another tag for a value that is refused, as by a full shard", () => {
    const token = tokenOf("a");
    apply(purge(tag("other")));
    rights.admit(put("a", "1", { fillToken: token, tags: ["new"] }), START_MS);
    release(token, "unstored");
    expect(rights.streakOf("a", START_MS)).toMatchObject({ result: "unstored", reported: "unstored" });
  });

  test.for([START_MS, UNTIL_MS + 5])("counts a failure that is reported twice at %i only once", (clockMs) => {
    const token = tokenOf("a");
    for (const _ of [1, 2]) release(token, "failed", clockMs);
    expect(rights.streakOf("a", UNTIL_MS + 5)).toMatchObject({ result: "failed", count: 1, reported: "failed" });
  });

  test("has no report after a lease that has only expired, whatever the load before it has reported", () => {
    release(tokenOf("a"), "failed");
    tokenOf("a");
    expect(rights.streakOf("a", UNTIL_MS)).toEqual({ result: "failed", count: 2, endMs: UNTIL_MS });
  });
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

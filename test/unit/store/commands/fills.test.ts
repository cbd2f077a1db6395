import { beforeEach, describe, expect, it } from "vitest";
import type { Mutation, PurgeScope } from "../../../../durable/store/command.ts";
import { EMPTY_STORE_STATE, Store } from "../../../../durable/store/store.ts";
import { INCARNATION_STRIDE } from "../../../../routing/topology/incarnation.ts";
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
  tokenNow,
  touch,
  transaction,
} from "../one-shard.ts";

let shard: OneShard;

beforeEach(() => {
  shard = new OneShard();
  shard.do(put("other", "1"));
});

/** A value that was loaded under a right of the leader that proposes it. */
const fill = (fillToken: number, options = {}) => put("a", "new", { fillToken, replacedTags: [], ...options });

describe("a loaded value", () => {
  it("is stored once: the first value under any right of that time wins", () => {
    const token = tokenNow(shard);
    expect(shard.do(fill(token))).toMatchObject({ kind: "stored" });
    for (const late of [token, token + 1]) expect(shard.do(fill(late))).toEqual({ kind: "fill_refused", version: 2 });
    expect(shard.do(fill(tokenNow(shard)))).toMatchObject({ kind: "stored" });
  });

  it.each<[string, Mutation]>([
    ["another put", put("a", "2")],
    ["an increment", increment("a", "1")],
    ["an append", append("a", "2")],
    ["a delete, also of nothing", remove("a")],
    ["a soft purge of the key, also of nothing", touch("a", { softens: true })],
    ["a put in a transaction", transaction({ onSuccess: [put("a", "2")] })],
  ])("is refused after %s, also by a replica that restarts in between", (_what, mutation) => {
    const token = tokenNow(shard);
    shard.do(mutation);
    shard.restart();
    expect(shard.do(fill(token))).toMatchObject({ kind: "fill_refused" });
    expect(shard.do(fill(tokenNow(shard)))).toMatchObject({ kind: "stored" });
  });

  it.each<[string, Mutation]>([
    ["a touch", touch("a", { ttlMs: 5 })],
    ["a put that was refused", put("a", "2", { ifMatch: [99] })],
    ["a delete that was refused", remove("a", { ifMatch: [99] })],
    ["a transaction that failed", transaction({ onSuccess: [put("a", "2"), remove("a", { ifMatch: [99] })] })],
    ["a write to another key", put("ab", "2")],
  ])("is still stored after %s", (_what, mutation) => {
    const token = tokenNow(shard);
    shard.do(mutation);
    expect(shard.do(fill(token))).toMatchObject({ kind: "stored" });
  });

  it("is refused after a newer value that has expired or was evicted since", () => {
    for (const evicts of [false, true]) {
      shard = new OneShard();
      const token = tokenNow(shard);
      shard.do(put("a", "newer", evicts ? {} : { ttlMs: 1 }));
      shard.apply(START_MS + 5, { kind: "reclaim", rows: [{ slot: SLOT, key: "a", version: 1 }], evicts });
      expect(shard.row("a")).toBeUndefined();
      expect(shard.do(fill(token))).toEqual({ kind: "fill_refused" });
    }
  });

  it.each<[string, PurgeScope, boolean]>([
    ["of its tag", tag("t"), true],
    ["of a tag of the value that it replaces", tag("old"), true],
    ["of another tag", tag("u"), false],
    ["of its tag in another namespace", tag("t", "ns"), false],
    ["of a prefix of its key", prefix("a"), true],
    ["of another prefix", prefix("b"), false],
    ["of its namespace", prefix(""), true],
    ["of another namespace", prefix("", "ns"), false],
  ])("after a purge %s is refused or not, hard and soft alike", (_what, scope, isRefused) => {
    for (const isSoft of [false, true]) {
      shard = new OneShard();
      const token = tokenNow(shard);
      shard.do(purge(scope, isSoft));
      const { kind } = shard.do(fill(token, { tags: ["t"], replacedTags: ["old"] }));
      expect(kind).toBe(isRefused ? "fill_refused" : "stored");
    }
  });

  it("is refused after any purge if another leader granted the right, because the old value's tags are unknown", () => {
    const token = tokenNow(shard);
    expect(shard.do(fill(token, { replacedTags: undefined }))).toMatchObject({ kind: "stored" });
    const next = tokenNow(shard);
    shard.do(purge(tag("u", "ns")));
    expect(shard.do(fill(next, { replacedTags: undefined }))).toMatchObject({ kind: "fill_refused" });
  });

  it("is refused if it is older than the newest forgotten purge", () => {
    const token = tokenNow(shard);
    shard.do(purge(tag("t")));
    const later = tokenNow(shard);
    shard.do({ kind: "forget_purges", revision: 99 });
    shard.restart();
    expect(shard.store.shardMetadata.purges).toBe(0);
    expect(shard.do(fill(token, { tags: ["t"] }))).toEqual({ kind: "fill_refused" });
    expect(shard.do(fill(later, { tags: ["t"] }))).toMatchObject({ kind: "stored" });
  });

  it("is refused if its right is from the shard that had the slot before", () => {
    const token = tokenNow({ store: new Store(shard.table, { ...EMPTY_STORE_STATE, revision: 500 }) });
    const move = { slot: SLOT, move: 1, attempt: 1 };
    shard.do({ kind: "bootstrap_slots", slots: new Uint8Array(128) });
    shard.do({ kind: "move", step: "import", ...move, from: 1 });
    shard.do(purge(tag("t")));
    shard.do({ kind: "move", step: "seal", ...move, chunks: 0, rows: 0, digest: 0 });
    expect(shard.do({ kind: "move", step: "own", ...move, revision: 500 })).toMatchObject({ isDone: true });
    expect(shard.do(fill(token, { tags: ["t"] }))).toEqual({ kind: "fill_refused" });
    expect(shard.do(fill(tokenNow(shard)))).toMatchObject({ kind: "stored" });
  });

  it("race: stays refused after a purge, when a slot arrives from a shard that an import has raised first", () => {
    const move = { slot: 8 * (Math.floor(SLOT / 8) + 1), move: 1, attempt: 1 };
    shard.do({ kind: "bootstrap_slots", slots: new Uint8Array(128).fill(255, 0, move.slot / 8) });
    const token = tokenNow(shard);
    shard.do(purge(tag("t")));
    shard.do({ kind: "move", step: "import", ...move, from: 1 });
    shard.do({ kind: "move", step: "seal", ...move, chunks: 0, rows: 0, digest: 0 });
    expect(shard.do({ kind: "move", step: "own", ...move, revision: INCARNATION_STRIDE })).toMatchObject({
      isDone: true,
    });
    expect(shard.do(fill(token, { tags: ["t"] }))).toEqual({ kind: "fill_refused" });
    expect(shard.do(fill(tokenNow(shard)))).toMatchObject({ kind: "stored" });
  });
});

it("a load that has found nothing deletes the value, unless a write or purge reaches the log first", () => {
  for (const change of [put("a", "new"), purge(tag("t"), true), undefined]) {
    shard.do(put("a", "old", { tags: ["t"], ttlMs: 1_000, staleWhileRevalidateMs: 1_000 }));
    const fillToken = tokenNow(shard);
    if (change !== undefined) shard.do(change);
    expect(shard.do({ ...remove("a"), fillToken })).toMatchObject({ kind: change ? "fill_refused" : "deleted" });
  }
});

it("the release of a right changes nothing, and says whether a value could still be stored", () => {
  const token = tokenNow(shard);
  expect(shard.do(releaseFill("a", token))).toEqual({ kind: "fill_released", existed: true });
  shard.do(put("a", "1"));
  expect(shard.do(releaseFill("a", token))).toEqual({ kind: "fill_released", existed: false });
});

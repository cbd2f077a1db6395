// Which ends of a fill lease the leader reports as a lost load.

import { beforeEach, expect, test } from "vitest";
import { FillLeases } from "../../../durable/shard/mechanisms/fill-leases.ts";
import type { KeyMutation, Mutation } from "../../../durable/store/command.ts";
import {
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
let fills: FillLeases;
let losses: string[];
let token: number;

beforeEach(() => {
  shard = new OneShard();
  core = { status: { term: 1 } };
  losses = [];
  fills = new FillLeases({
    core,
    store: shard.store,
    purgeBarriers: { raised: () => [] },
    ports: { loadLost: (_, reason) => losses.push(reason) },
  });
  apply(put("a", "old", { tags: ["old"] }));
  token = grant(START_MS);
});

function grant(atMs: number): number {
  return fills.grant({ slot: SLOT, key: "a", holder: "h", tags: ["old"], untilMs: atMs + 100 }, atMs)?.token ?? 0;
}

function apply(mutation: Mutation, atMs = START_MS): void {
  shard.apply(atMs, mutation);
  fills.applied();
}

/** Sends a mutation of the lease's holder, as the write path does. */
function send(mutation: KeyMutation, atMs = START_MS): void {
  const admitted = fills.admit(mutation, atMs);
  if ("mutation" in admitted) apply(admitted.mutation, atMs);
}

const store = (atMs = START_MS) => send(put("a", "new", { fillToken: token, tags: ["new"] }), atMs);

test.for<[string, Mutation]>([
  ["a purge of its prefix", purge(prefix("a"))],
  ["a soft purge of the old value's tag", purge(tag("old"), true)],
  ["a delete", remove("a")],
  ["a soft delete", touch("a", { softens: true })],
  ["a delete in a transaction", transaction({ onSuccess: [remove("a")] })],
])("a load is revoked by %s, whether its holder returns or not", ([, mutation]) => {
  apply(mutation);
  expect(losses).toEqual(["revoked"]);
  store();
  grant(UNTIL_MS);
  expect(losses).toEqual(["revoked"]);
});

test("a load is revoked by a purge of a tag that only the loaded value has", () => {
  apply(purge(tag("new")));
  store();
  grant(UNTIL_MS);
  expect(losses).toEqual(["revoked"]);
});

test.for<[string, () => unknown]>([
  ["the next load begins", () => grant(UNTIL_MS)],
  ["its value arrives late", () => store(UNTIL_MS)],
  ["a later delete arrives", () => apply(remove("a"), UNTIL_MS)],
  ["a later purge arrives", () => apply(purge(prefix("a")), UNTIL_MS)],
])("an expired lease is reported once, when %s", ([, notice]) => {
  notice();
  expect(losses).toEqual(["expired"]);
  grant(UNTIL_MS);
  expect(losses).toEqual(["expired"]);
});

test.for<[string, () => unknown]>([
  ["has stored its value", () => store()],
  ["has deleted the key", () => send(remove("a", { fillToken: token }))],
  ["has released its lease", () => send(releaseFill("a", token))],
  ["has reported its timeout", () => send({ ...releaseFill("a", token), result: "failed" }, UNTIL_MS)],
  ["was overtaken by a write", () => apply(put("a", "newer"))],
  ["began under an earlier leader", () => core.status.term++],
])("a load that %s is not lost by a later purge, delete or expiry", ([, end]) => {
  end();
  apply(purge(prefix("a")));
  apply(remove("a"));
  grant(UNTIL_MS);
  expect(losses).toEqual([]);
});

test("a load is not lost by changes of other keys, or by the adoption of its lease", () => {
  apply(purge(prefix("b")));
  apply(remove("b"));
  grant(START_MS);
  expect(losses).toEqual([]);
});

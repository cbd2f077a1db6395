import { beforeEach, describe, expect, test } from "vitest";
import {
  FILL_LEASES_MAX,
  FILL_NAMES_CHARS_MAX,
  type FillLease,
  FillLeases,
} from "../../../durable/shard/mechanisms/fill-leases.ts";
import { OneShard, prefix, purge, put, releaseFill, SLOT, START_MS, tag } from "../store/one-shard.ts";

const UNTIL_MS = START_MS + 100;

let shard: OneShard;
let core: { status: { term: number } };
let rights: FillLeases;

beforeEach(() => {
  shard = new OneShard();
  core = { status: { term: 1 } };
  rights = new FillLeases({ core, store: shard.store });
});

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
      shard.do(put("b", "1"));
      expect(rights.find("a", START_MS)).toBeDefined();
      shard.do(end);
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
      return "mutation" in admitted ? shard.do(admitted.mutation) : admitted;
    };
    const first = store();
    expect(first).toMatchObject({ kind: "stored" });
    expect(store()).toEqual(first);
  });
});

describe("capacity", () => {
  test("is limited, and leases that are not in force free capacity", () => {
    for (let index = 0; index < FILL_LEASES_MAX; index++) expect(grant(`k${index}`)).toBeDefined();
    expect(grant("one more")).toBeUndefined();
    shard.do(put("k0", "1"));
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

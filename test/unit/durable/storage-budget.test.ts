// Everything that a caller can store counts towards its namespace and the shard's budget, in a running replica.

import { describe, expect, test } from "vitest";
import { LOG_SHARE, PINNED_SHARE } from "../../../common/keys/budget.ts";
import { storedKey, systemKey } from "../../../common/keys/keyspace.ts";
import { SHORT_PAUSE_MS } from "../../../durable/shard/admission/pass-schedule.ts";
import type { StorageOptions } from "../../../durable/shard/host/replica-options.ts";
import { EVICTION_WAITERS_MAX } from "../../../durable/shard/writes/eviction-wait.ts";
import type { KeyMutation, PurgeScope } from "../../../durable/store/command.ts";
import { type BatchMutation, PROTOCOL_VERSION } from "../../../durable/wire/protocol.ts";
import { slotOf } from "../../../routing/slots.ts";
import type { NamespaceSettings } from "../../../settings/namespace-settings.ts";
import { IS_FULL_EFFORT } from "../../support/effort.ts";
import { range } from "./collected-shard.ts";
import { type Host, restarted, ShardGroup } from "./shard-group.ts";

const MIB = 1024 * 1024;
const HOUR_MS = 3_600_000;

function start(settings: NamespaceSettings, storage: Partial<StorageOptions> = {}, replicas = 1): Promise<Host> {
  const options = { storageBytesMax: 64 * MIB, namespaces: new Map([["t", settings]]), ...storage };
  return new ShardGroup({ replicas, storage: options }).lead(0);
}

const at = (key: string) => ({ key, slot: slotOf(key) });
const once = (id: string, owner?: string) => ({ owner, idempotency: { id, fingerprint: "f" } });

function put(name: string, bytes: number, namespace = "t") {
  const value = new Uint8Array(bytes);
  return { kind: "put", ...at(storedKey(namespace, name)), value, contentType: "", isEvictable: true } as const;
}

function lock(name: string | number, ttlMs = HOUR_MS, namespace = "t") {
  return {
    ...put("", 0),
    ...at(systemKey("lock", namespace, `${name}`)),
    ttlMs,
    ifNoneMatch: "any",
    isEvictable: false,
  } as const;
}

function limit(name: string | number) {
  const key = systemKey("limit", "t", `${name}`);
  return { kind: "limit", ...at(key), limit: 3, windowMs: HOUR_MS, cost: 1, algorithm: "sliding_window" } as const;
}

function header({ name, group }: Host) {
  return { v: PROTOCOL_VERSION, to: name, epoch: group.topology.epoch, deadlineMs: 2_000 };
}

/** Returns the outcome, or the refusal's status as `kind`. */
async function write(host: Host, mutation: KeyMutation) {
  const reply = await host.group.clock.until(host.replica.write({ ...header(host), slot: mutation.slot, mutation }));
  return reply.status === "ok" ? reply.outcome : { kind: reply.status };
}

async function batch(host: Host, operations: readonly BatchMutation[]) {
  const reply = await host.group.clock.until(host.replica.batch({ ...header(host), level: "strong", operations }));
  return reply.status === "ok" ? reply.items.map(({ kind }) => kind) : [];
}

/** Writes until the first refusal, and returns the number of writes before it. */
async function fill(host: Host, mutationOf: (number: number) => KeyMutation): Promise<number> {
  for (const number of range(1_000)) if ((await write(host, mutationOf(number))).kind === "full") return number;
  throw new Error("no write was refused");
}

async function purge(host: Host, scope: PurgeScope): Promise<void> {
  const reply = await host.group.clock.until(host.replica.purge({ ...header(host), scopes: [scope], isSoft: false }));
  expect(reply).toMatchObject({ outcomes: [{ kind: "purged" }] });
}

/** Lets housekeeping run, as the requests of other clients would. */
async function keepBusy(host: Host, ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 100) {
    await host.group.clock.until(host.read("other"));
    await host.group.clock.pass(100);
  }
}

describe("locks and rate limits", () => {
  test.each([
    ["locks", (number: number) => lock(number)],
    ["rate limits", limit],
  ])(
    "new %s are refused beyond the quota's reserve, and other namespaces can still write",
    async (_what, mutationOf) => {
      const host = await start({ quotaBytesPerShard: 2_000 });
      expect(await fill(host, mutationOf)).toBeGreaterThan(5);
      expect(host.replica.status().bytes).toBeLessThanOrEqual(2_000 * (1 + 2 / 16));
      expect(await write(host, put("k", 5_000, "other"))).toMatchObject({ kind: "stored" });
    },
  );

  test("that exist keep working at the quota, and a released lock frees capacity", async () => {
    const host = await start({ quotaBytesPerShard: 2_000 });
    await write(host, limit("live"));
    await fill(host, (number) => lock(number));
    await keepBusy(host, 1_000);
    expect(await write(host, limit("live"))).toMatchObject({ isAllowed: true, remaining: 1 });
    expect(await write(host, lock(0))).toMatchObject({ kind: "precondition_failed" });
    expect(await write(host, { kind: "touch", ...at(lock(0).key), ttlMs: HOUR_MS })).toMatchObject({ kind: "touched" });
    expect(await write(host, { kind: "delete", ...at(lock(10).key) })).toMatchObject({ existed: true });
    expect(await write(host, lock(99))).toMatchObject({ kind: "stored" });
  });

  test("without a quota, those of one namespace leave capacity for others", async () => {
    const host = await start({}, { storageBytesMax: 20_000 });
    await fill(host, (number) => lock(number));
    expect(host.replica.status().bytes).toBeLessThanOrEqual((20_000 * PINNED_SHARE) / 2);
    expect(await write(host, lock(0, HOUR_MS, "other"))).toMatchObject({ kind: "stored" });
  });

  test("that have expired free capacity soon after a refusal", async () => {
    const host = await start({ quotaBytesPerShard: 2_000 });
    await fill(host, (number) => lock(number, 5_000));
    await keepBusy(host, 6_000);
    await write(host, lock("new"));
    await keepBusy(host, 2 * SHORT_PAUSE_MS);
    expect(await write(host, lock("newer"))).toMatchObject({ kind: "stored" });
  });

  test("are purged only by their own scope, which frees the quota; fencing tokens keep growing", async () => {
    const host = await start({ quotaBytesPerShard: 2_000, evict: false });
    for (const mutation of [put("k", 1), lock(0, HOUR_MS, "t2"), limit("l"), limit("l"), limit("l")])
      await write(host, mutation);
    await purge(host, { kind: "prefix", namespace: "t", prefix: "other" });
    const held = await fill(host, (number) => lock(number));
    await purge(host, { kind: "locks", namespace: "t" });
    await keepBusy(restarted(host), 2 * SHORT_PAUSE_MS);
    const again = await write(host, lock(held - 1));
    expect("version" in again && again.version).toBeGreaterThan(held + 5);
    expect(await write(host, lock("a new name"))).toMatchObject({ kind: "stored" });
    expect(await write(host, limit("l"))).toMatchObject({ isAllowed: true, remaining: 2 });
    expect(await write(host, lock(0, HOUR_MS, "t2"))).toMatchObject({ kind: "precondition_failed" });
    await purge(host, { kind: "prefix", namespace: "t2", prefix: "" });
    expect(await write(host, lock(0, HOUR_MS, "t2"))).toMatchObject({ kind: "precondition_failed" });
    expect(host.replica.status().keys).toBe(1);
  });
});

describe("a quota without eviction", () => {
  test("race: takes a write right after a purge, although a pass has just found nothing to collect", async () => {
    const host = await start({ quotaBytesPerShard: 10_000, evict: false });
    // The values have a lifetime, so the refused write first waits for a pass. The pause after that pass is still running.
    const expiring = (name: string) => ({ ...put(name, 1_000), ttlMs: HOUR_MS });
    await fill(host, (number) => expiring(`old:${number}`));
    await purge(host, { kind: "prefix", namespace: "t", prefix: "old:" });
    expect(await write(host, expiring("newest"))).toMatchObject({ kind: "stored" });
  });

  test("holds for the writes of one batch together", async () => {
    const host = await start({ quotaBytesPerShard: 10_000, evict: false });
    const kinds = await batch(
      host,
      range(50).map((number) => put(`${number}`, 1_000)),
    );
    expect(kinds.filter((kind) => kind === "outcome")).toHaveLength(9);
  });

  test("holds for appends", async () => {
    const host = await start({ quotaBytesPerShard: 10_000, evict: false });
    expect(await fill(host, () => ({ ...put("k", 1_000), kind: "append" }))).toBe(9);
  });

  test("counts idempotency records, and still lets deletes free capacity", async () => {
    const host = await start({ quotaBytesPerShard: 10_000, evict: false });
    expect(await fill(host, (number) => ({ ...put(`${number}`, 100), ...once(`put ${number}`) }))).toBeLessThan(55);
    expect(await write(host, { kind: "delete", ...at(put("0", 0).key), ...once("delete") })).toMatchObject({
      existed: true,
    });
    expect(await write(host, { ...put("0", 100), ...once("again") })).toMatchObject({ kind: "stored" });
  });
});

describe("writes that need an eviction", () => {
  test.for([1, 3])("wait for it and are not refused, with %i replicas", async (replicas) => {
    const host = await start({ quotaBytesPerShard: 10_000 }, {}, replicas);
    for (const number of range(30)) {
      expect(await write(host, put(`${number}`, 500 * (1 + (number % 5))))).toMatchObject({ kind: "stored" });
      expect(host.replica.status().bytes).toBeLessThanOrEqual(10_000);
    }
  });

  test.for([1, 3])("wait for it in a batch too, and are applied once, with %i replicas", async (replicas) => {
    const host = await start({ quotaBytesPerShard: 10_000 }, {}, replicas);
    const count = { kind: "increment", ...at(storedKey("other", "n")), by: "1" } as const;
    for (const number of range(20)) {
      const operations = [count, put(`small ${number}`, 100), put(`${number}`, 500 * (1 + (number % 5)))];
      expect(await batch(host, operations)).toEqual(["outcome", "outcome", "outcome"]);
    }
    const reply = await host.group.clock.until(host.read(count.key));
    expect(reply).toHaveProperty("entry.value", new TextEncoder().encode("20"));
  });

  test.for([1, 3])("are not refused for the parts of evicted values, with %i replicas", async (replicas) => {
    const host = await start({ quotaBytesPerShard: 100_000 }, {}, replicas);
    for (const number of range(20)) {
      const [head, upload] = [put(`${number}`, 0), `u${number}`];
      for (const part of range(3)) {
        const stage = {
          kind: "stage",
          ...at(head.key),
          upload,
          part,
          value: new Uint8Array(5_000),
          isEvictable: true,
        } as const;
        expect(await write(host, stage)).toMatchObject({ kind: "staged" });
      }
      const parts = { upload, count: 3, bytes: 15_000 };
      expect(await write(host, { ...head, parts })).toMatchObject({ kind: "stored" });
      expect(host.replica.status().bytes).toBeLessThanOrEqual(100_000);
    }
    expect(host.replica.status().keys).toBeGreaterThanOrEqual(5);
  });

  test("wait only in a limited number", async () => {
    const host = await start({ quotaBytesPerShard: 10_000 }, {}, 3);
    for (const number of range(9)) await write(host, put(`old ${number}`, 1_000));
    const writes = range(3 * EVICTION_WAITERS_MAX).map((number) => put(`${number}`, 1_000));
    const replies = await host.group.clock.until(
      Promise.all(writes.map((mutation) => host.replica.write({ ...header(host), slot: mutation.slot, mutation }))),
    );
    expect(replies.filter(({ status }) => status === "overloaded")).toHaveLength(2 * EVICTION_WAITERS_MAX);
  });
});

test("a namespace that overshoots its quota evicts its own values, not those of others", async () => {
  const host = await start({ quotaBytesPerShard: 5_000 }, { storageBytesMax: 100_000 });
  const others = range(80).map((number) => put(`${number}`, 1_000, "other"));
  await batch(host, others);
  await batch(
    host,
    range(40).map((number) => put(`${number}`, 1_000)),
  );
  await keepBusy(host, 20_000);
  expect(host.replica.status().keys).toBeLessThan(others.length + 5);
  for (const { key } of others) expect(await host.group.clock.until(host.read(key))).toHaveProperty("entry.version");
});

test.each([
  ["its namespace's quota", { quotaBytesPerShard: 2 * MIB }, 2],
  ["the budget", {}, 8],
])(
  "large outcomes stay within their share of %s, and displace only those of their caller",
  async (_what, settings, most) => {
    const host = await start(settings);
    const calm = { kind: "increment", ...at(storedKey("t", "n")), by: "1", ...once("calm") } as const;
    const first = await write(host, calm);
    for (const number of range(20)) {
      await write(host, { ...put("big", MIB - 1_000), returnPrevious: true, ...once(`${number}`, "token:flood") });
    }
    await keepBusy(host, 200);
    host.replica.storeAll();
    expect(host.disk.content.tables.idempotency.size).toBeLessThanOrEqual(1 + most);
    expect(await write(restarted(host), calm)).toEqual(first);
  },
);

test.runIf(IS_FULL_EFFORT)(
  "the log stays within its share of the budget, and followers need no snapshot for that",
  async () => {
    const leader = await start({}, {}, 3);
    for (const _ of range(40)) {
      await write(leader, put("one", MIB - 1_000));
      for (const { replica } of leader.group.hosts)
        expect(replica.status().logBytes).toBeLessThanOrEqual(64 * MIB * LOG_SHARE);
    }
    expect(leader.replica.status().counters.snapshots_sent).toBe(0);
  },
);

test("deleting a few large values causes a checkpoint, which can free their space", async () => {
  const host = await start({});
  const values = range(8).map((number) => put(`${number}`, MIB - 1_000));
  for (const value of values) await write(host, value);
  host.replica.storeAll();
  await batch(
    host,
    values.map(({ key }) => ({ kind: "delete", ...at(key) })),
  );
  await keepBusy(host, 200);
  expect(host.disk.content.tables.entries.size).toBe(0);
});

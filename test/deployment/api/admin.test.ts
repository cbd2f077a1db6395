// The administrative routes of the HTTP API.

import { describe, expect, test } from "vitest";
import { slotOf } from "../../../routing/slots.ts";
import {
  backgroundReplySchema,
  type ClusterView,
  clusterChangeSchema,
  clusterViewSchema,
  keyViewSchema,
  regionsSchema,
  slotsViewSchema,
  slowLogSchema,
  transferReplySchema,
} from "../../../worker/admin/admin-schemas.ts";
import { ignore, jsonOf } from "../../support/http-api.ts";
import { deployForEachTest } from "../../support/platform/http-api.ts";
import { readKey } from "../../support/platform/object-storage.ts";

const { call, fill, deployed } = deployForEachTest({
  HALO_SHARDS: "2",
  HALO_REPLICAS: "3",
  HALO_SLOW_MS: "1",
  HALO_READ_REPLICAS: "apac,oc",
});

const KEYS = Object.fromEntries(Array.from({ length: 40 }, (_, at) => [`admin/${at}`, `value ${at}`]));

async function cluster(): Promise<ClusterView> {
  return clusterViewSchema.parse(await jsonOf(await call("GET", "/admin/v1/cluster")));
}

/** A single write reaches only a majority. A comparison of the replicas wakes the group, so that all apply it. */
async function untilReplicated(): Promise<void> {
  await jsonOf(await call("POST", "/admin/v1/verify", { json: {} }));
  await deployed().operator.until("no replica lags", async () =>
    (await cluster()).shards.every(({ replicas }) => replicas.every(({ lag }) => lag === 0)),
  );
}

/** The events of a stream, which may come in any pieces. */
async function* eventsOf({ body }: Response) {
  let text = "";
  for await (const piece of (body as ReadableStream<Uint8Array>).pipeThrough(new TextDecoderStream())) {
    text += piece;
    const blocks = text.split("\n\n");
    text = blocks.pop() ?? "";
    for (const block of blocks) {
      const [, name = "", data = ""] = /^event: (\w+)\ndata: (.*)$/.exec(block) ?? [];
      if (name !== "") yield { name, data: JSON.parse(data) as unknown };
    }
  }
}

describe("the cluster", () => {
  test("shows every replica of every shard, one leader each, and what they hold", async () => {
    await fill(KEYS);
    await untilReplicated();
    const { shards, underReplicated, defaults, moves } = await cluster();
    expect(shards.map(({ shard }) => shard)).toEqual([0, 1]);
    expect(shards.reduce((sum, { slots }) => sum + slots, 0)).toBe(1_024);
    expect(shards.reduce((sum, { keys }) => sum + keys, 0)).toBe(Object.keys(KEYS).length);
    expect([underReplicated, defaults, moves]).toEqual([
      [],
      { consistency: "strong", balance: "nearest" },
      { pending: [], cancelled: [] },
    ]);
    for (const { leader, replicas, bytes, keys } of shards) {
      expect(replicas.filter(({ role }) => role === "leader").map(({ name }) => name)).toEqual([leader]);
      // HALO_COLO_URL is not set.
      expect(replicas.map(({ colo }) => colo)).toEqual([null, null, null]);
      expect(replicas.map((replica) => [replica.keys, replica.bytes])).toEqual(replicas.map(() => [keys, bytes]));
    }
  });

  test("says which shard owns each slot", async () => {
    const slots = slotsViewSchema.parse(await jsonOf(await call("GET", "/admin/v1/slots")));
    expect(slots).toEqual({ epoch: 0, owners: await deployed().operator.slots(), moving: [] });
  });

  test("is a stream of events, which reports a new leader", async () => {
    await fill(KEYS);
    const events = eventsOf(await call("GET", "/admin/v1/events?interval_ms=500"));
    expect(clusterViewSchema.parse((await events.next()).value?.data).shards).toHaveLength(2);
    const { leader, term } = await transfer(1);
    let text: string | undefined;
    for await (const { data } of events) {
      const change = clusterChangeSchema.safeParse(data).data;
      if (change?.kind === "leader") text = change.text;
      if (text?.startsWith(leader)) break;
    }
    expect(text).toBe(`${leader} is the leader in term ${term}`);
  });
});

async function transfer(to: number) {
  return transferReplySchema.parse(await jsonOf(await call("POST", "/admin/v1/shards/0/transfer", { json: { to } })));
}

test.for([0, 60_000])("leadership is transferred to each replica in turn, after %i ms of idleness", async (idleMs) => {
  await fill(KEYS);
  for (const to of [1, 2, 0]) {
    await deployed().time.pass(idleMs);
    const { leader, term } = await transfer(to);
    expect(leader).toBe(`halo:halo:s0:r${to}:g1`);
    expect((await cluster()).shards[0]).toMatchObject({ leader, term });
  }
});

describe("a key", () => {
  test("is shown as every replica has it", async () => {
    await fill(KEYS);
    const put = await call("PUT", "/v1/kv/admin/shown", {
      body: "hello",
      headers: { "Content-Type": "text/plain", "Cache-Tag": "one, two", "Cache-Control": "max-age=600" },
    });
    const version = Number(/\d+/.exec(put.headers.get("ETag") ?? "")?.[0]);
    await ignore(put);
    await untilReplicated();
    const view = keyViewSchema.parse(await jsonOf(await call("GET", "/admin/v1/keys/admin/shown?value=true")));
    expect(view).toMatchObject({ key: "admin/shown", namespace: "", slot: slotOf("admin/shown") });
    expect(view.entry).toMatchObject({ version, size: 5, value: { text: "hello" }, tags: ["one", "two"] });
    expect(view.eviction).toEqual({ budget: "flagged", quota: "flagged" });
    expect(view.entry?.expiresAt).toBe((view.entry?.modifiedAt ?? 0) + 600_000);
    expect(view.replicas.map((replica) => replica.version)).toEqual([version, version, version]);
  });
});

test("a pause of background work is stored by the replicas and shown, until it is ended", async () => {
  const tell = async (json: object) =>
    backgroundReplySchema.parse(await jsonOf(await call("POST", "/admin/v1/background", { json })));
  const storedEnd = () => readKey(deployed().operator.object("halo:halo:s0:r0:g1").disk.observe(), "paused_until") ?? 0;
  const paused = await tell({ paused: true, forMs: 600_000 });
  expect(paused).toMatchObject({ paused: true, unreachable: [] });
  expect((await cluster()).background).toEqual({ paused: true, resumesAt: paused.resumesAt });
  expect(storedEnd()).toBeGreaterThan(Date.now() + 500_000);
  await tell({ paused: false });
  expect((await cluster()).background).toEqual({ paused: false, resumesAt: null });
  expect(storedEnd()).toBeLessThanOrEqual(Date.now());
});

describe("GET /admin/v1/slow-log", () => {
  test("merges what this isolate and every replica have", async () => {
    // With a threshold of 1 ms the first write is slow: it waits for an election.
    await ignore(await call("PUT", "/v1/kv/a%3Cb%3E", { body: "v", headers: { "Halo-Namespace": "space" } }));
    const { entries, unanswered } = slowLogSchema.parse(await jsonOf(await call("GET", "/admin/v1/slow-log")));
    const of = (replica: RegExp) => entries.filter((entry) => entry.key === "a<b>" && replica.test(entry.replica));
    expect(of(/^edge$/)).toMatchObject([{ operation: "putValue", namespace: "space", status: "201" }]);
    // A replica that has redirected the write may have been slow too.
    const applied = of(/:r\d:/).filter(({ status }) => status === "ok");
    expect(applied).toMatchObject([{ operation: "put", namespace: "space" }]);
    expect(unanswered).toEqual([]);
    const ages = entries.map(({ recordedAt }) => recordedAt);
    expect(ages).toEqual(ages.toSorted((left, right) => right - left));
    const limited = await jsonOf<{ entries: unknown[] }>(await call("GET", "/admin/v1/slow-log?limit=1"));
    expect(limited.entries).toHaveLength(1);
  });

  test("is for administrators, within a limit", async () => {
    expect(await jsonOf(await call("GET", "/admin/v1/slow-log?limit=1001"), 400)).toMatchObject({
      type: "/problems/malformed-query",
    });
    const wrong = await call("GET", "/admin/v1/slow-log", { headers: { Authorization: "Bearer wrong" } });
    expect(await jsonOf(wrong, 401)).toMatchObject({ type: "/problems/unauthorized" });
  });
});

test("a read replica is listed, active and hibernated, and looking for one creates none", async () => {
  const { deployment, operator } = deployed();
  const regions = async () => regionsSchema.parse(await jsonOf(await call("GET", "/admin/v1/regions")));
  await fill({ k: "1" });
  expect(await regions()).toMatchObject({ home: "weur", readReplicas: [], unanswered: [] });
  const reader = deployment.replicaReader("apac");
  await operator.until("a read replica exists", async () => {
    await reader.get("k");
    return (await regions()).readReplicas.length > 0;
  });
  expect((await regions()).readReplicas).toMatchObject([{ region: "apac", shards: 1, lag: 0 }]);
  await operator.untilHibernated();
  expect((await regions()).readReplicas).toMatchObject([{ region: "apac", shards: 1, lag: null }]);
});

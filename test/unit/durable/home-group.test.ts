// Whole replicas in one region, where the leader spares followers and the group sleeps under few requests.

import { describe, expect, test } from "vitest";
import { ANSWER_DUE_MS_MIN } from "../../../durable/raft/config.ts";
import type { StorageOptions } from "../../../durable/shard/host/replica-options.ts";
import { SLICE_ROWS } from "../../../durable/shard/maintenance/pass.ts";
import { PROTOCOL_VERSION } from "../../../durable/wire/protocol.ts";
import { TopologyView } from "../../../routing/topology/topology-view.ts";
import { verifyShard } from "../../../worker/admin/routes/verify.ts";
import type { StatusDeps } from "../../../worker/v1/status.ts";
import { IS_FULL_EFFORT } from "../../support/effort.ts";
import { range } from "./collected-shard.ts";
import { type Host, restarted, ShardGroup, T } from "./shard-group.ts";

async function home(storage?: StorageOptions) {
  const group = new ShardGroup({ storage, regions: ["weur", "weur", "weur"] });
  group.startReadReplica("eeur");
  const leader = await group.lead(0);
  const { clock, network } = group;
  return {
    group,
    clock,
    leader,
    /** Number of appends since the last call. */
    appends: () => network.calls.splice(0).filter(({ kind }) => kind === "append").length,
    put: (key: string, text = "text") => clock.until(leader.put(key, text)),
    async sleep() {
      await clock.pass(2 * T.quiesceAfterMs);
      expect(leader.replica.status().quiesced).toBe(true);
    },
    /** Reads at each host every 20 ms, for `forMs`. */
    async readAt(hosts: readonly Host[], forMs: number) {
      for (const _ of range(forMs / 20)) {
        for (const host of hosts) await clock.until(host.read("key", host === leader ? "strong" : "eventual"));
        await clock.pass(20);
      }
    },
  };
}

describe("a group that is awake", () => {
  test("sends the renewal of its lease with the read that finds it due", async () => {
    const { clock, leader, appends } = await home();
    await clock.pass(3 * T.leaseMs);
    await clock.until(leader.read("key"));
    appends();
    expect([leader.read("key"), appends()]).toMatchObject([{ status: "ok" }, 0]);
    for (const _ of range(3)) {
      await clock.pass(0.75 * T.nearLeaseMs);
      expect([leader.read("key"), leader.read("key"), appends()]).toMatchObject([
        { status: "ok" },
        { status: "ok" },
        1,
      ]);
    }
  });

  test("makes one call for each of five writes a second", async () => {
    const { clock, appends, put } = await home();
    appends();
    for (const _ of range(20)) {
      await put("key");
      await clock.pass(200);
    }
    expect(appends()).toBe(20);
  });

  test("keeps sending appends to one follower while the other one renews the lease", async () => {
    const { group, leader, readAt } = await home();
    await readAt([leader, group.host(1)], 2_000);
    await readAt(group.hosts, 2_000);
    expect(await group.host(2).read("key", "bounded", { boundMs: 500 })).toMatchObject({ status: "ok" });
  });
});

describe("a group that sleeps", () => {
  test("waits for a silent follower once in ten seconds, and no more once two calls to it are open", async () => {
    const { group, clock, put, sleep } = await home();
    await sleep();
    group.network.fault(group.host(1).member, "silent");
    let slow = 0;
    for (const _ of range(30)) {
      const startMs = clock.nowMs;
      await put("key");
      if (clock.nowMs - startMs >= ANSWER_DUE_MS_MIN) slow++;
      await clock.pass(1_000);
    }
    expect(slow).toBe(2);
  });

  test.each([false, true])("can be verified after single writes; after hibernation: %s", async (hibernates) => {
    const { group, clock, put, sleep } = await home();
    await sleep();
    for (const number of range(4)) await put(`k${number}`);
    if (hibernates) group.hosts.forEach(restarted);
    const deps = {
      port: { status: async ({ replica }, request) => group.host(replica).replica.status(request) },
      timers: { after: (ms, run) => clock.after(ms, run) },
    } as StatusDeps;
    const verified = Promise.all(new TopologyView(group.topology).shards.map((shard) => verifyShard(deps, shard)));
    expect(await clock.until(verified)).toMatchObject([{ replicas: new Array(3).fill({ agrees: true }) }]);
    await sleep();
  });

  test("evicts for a write that finds no capacity, and becomes quiescent again", async () => {
    const namespaces = new Map([["", { quotaBytesPerShard: 10_000, evict: true }]]);
    const { put, sleep } = await home({ storageBytesMax: 1_000_000, namespaces });
    for (const number of range(8)) await put(`k${number}`, "x".repeat(1_000));
    await sleep();
    expect(await put("large", "x".repeat(4_000))).toMatchObject({ status: "ok" });
    await sleep();
  });

  test("evicts in time although it hibernates between writes", async () => {
    const namespaces = new Map([["", { evict: true }]]);
    const { group, clock, leader, put, sleep } = await home({ storageBytesMax: 100_000, namespaces });
    await clock.until(Promise.all(range(3 * SLICE_ROWS).map((number) => leader.put(`k${number}`, "text"))));
    await put("large", "x".repeat(96_000 - leader.replica.status().bytes));
    for (const number of range(6)) {
      await sleep();
      group.hosts.forEach(restarted);
      expect(await put(`more${number}`, "x".repeat(1_000))).toMatchObject({ status: "ok" });
    }
  });

  test.runIf(IS_FULL_EFFORT)("forgets purges for a caller that it has refused, even during a pause", async () => {
    const { clock, leader, put, sleep } = await home();
    await put("key");
    let count = 0;
    const purge = () => {
      const scopes = range(16).map(() => ({ kind: "tag", namespace: "", tag: `t${count++}` }) as const);
      const header = { v: PROTOCOL_VERSION, to: leader.name, epoch: 0, deadlineMs: 2_000 };
      return clock.until(leader.replica.purge({ ...header, scopes, isSoft: false, owner: "caller" }));
    };
    leader.replica.pauseBackground(3_600_000);
    let reply = await purge();
    while (reply.status === "ok") reply = await purge();
    expect(reply).toMatchObject({ status: "full" });
    await sleep();
    expect(await purge()).toMatchObject({ status: "ok" });
  });
});

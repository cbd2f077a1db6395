// Clients read one key at 20 times the rate that one object may serve, through four isolates. The replicas are real and
// shed above their limit, and the test moves the clock. No client is refused, no object exceeds its limit, and every
// consistency level keeps its promise.

import { describe, expect, test } from "vitest";
import { CachePool } from "../../../../common/cache-pool.ts";
import { Balancers } from "../../../../routing/balancing/balance-policy.ts";
import { slotOf } from "../../../../routing/slots.ts";
import { TopologyView } from "../../../../routing/topology/topology-view.ts";
import { createNearClient } from "../../../../worker/near-cache/near-client.ts";
import { EVENTUAL_MS } from "../../../../worker/near-cache/serving.ts";
import { createShardClient } from "../../../../worker/shards/client/shard-client.ts";
import type { ClientRead, ReadResult, ShardClient } from "../../../../worker/shards/operations.ts";
import type { ReplicaAddress, ReplicaPort } from "../../../../worker/shards/ports.ts";
import { TopologyHolder } from "../../../../worker/shards/topology-holder.ts";
import { type Host, ShardGroup } from "../../durable/shard-group.ts";
import { POOL_BYTES, textOf } from "./near-world.ts";

const LIMIT_PER_SECOND = 50;
const TIMES = 20;
const ISOLATES = 4;
/** One way, and the same back. */
const HOP_MS = 1;
const KEY = "{k}hot";
const SLOT = slotOf(KEY);

interface Storm {
  readonly group: ShardGroup;
  readonly isolates: readonly ShardClient[];
  /** Times of the answered reads, by replica. */
  readonly served: number[][];
  read(isolate: number, rest: Partial<ClientRead>): Promise<ReadResult>;
  put(isolate: number, text: string): Promise<void>;
}

async function storm(): Promise<Storm> {
  const group = new ShardGroup();
  group.requestsPerSecondMax = LIMIT_PER_SECOND;
  for (const host of group.hosts) {
    host.crash();
    host.restart();
  }
  await group.lead(0);
  const { clock } = group;
  const served: number[][] = group.hosts.map(() => []);
  const call = <T>({ replica }: ReplicaAddress, run: (host: Host) => T | Promise<T>): Promise<T> =>
    new Promise((resolve, reject) => {
      clock.after(HOP_MS, () =>
        Promise.resolve(run(group.host(replica))).then((reply) => clock.after(HOP_MS, () => resolve(reply)), reject),
      );
    });
  const port = {
    read: (address, request) =>
      call(address, async ({ replica }) => {
        const reply = await replica.read(request);
        if (reply.status !== "overloaded") served[address.replica]?.push(clock.nowMs);
        return reply;
      }),
    write: (address, request) => call(address, ({ replica }) => replica.write(request)),
    purge: (address, request) => call(address, ({ replica }) => replica.purge(request)),
  } as Partial<ReplicaPort> as ReplicaPort;
  const isolates = Array.from({ length: ISOLATES }, () => {
    const balancers = new Balancers({ from: () => "weur", weights: new Map() });
    const topology = new TopologyHolder(new TopologyView(group.topology));
    const now = () => clock.nowMs;
    let draws = 0;
    const client = createShardClient({
      port,
      topology,
      timers: clock,
      balancer: balancers.of("nearest"),
      policies: { balancers, ofNamespace: new Map() },
      now,
      random: () => (draws++ * 0.618) % 1,
    });
    const background = (work: Promise<unknown>): void => void work;
    return createNearClient(client, {
      topology,
      timers: clock,
      now,
      background,
      pool: new CachePool(POOL_BYTES),
    });
  });
  /** Repeats a request that was shed when the reply says so, as clients do. */
  const withRetries = async <T extends { readonly status: string }>(ask: () => Promise<T>): Promise<T> => {
    for (;;) {
      const reply = await ask();
      if (reply.status !== "overloaded" || !("retryAfterMs" in reply)) return reply;
      await new Promise<void>((resolve) => clock.after(Number(reply.retryAfterMs), resolve));
    }
  };
  const near = (isolate: number): ShardClient => {
    const found = isolates[isolate % ISOLATES];
    if (found === undefined) throw new Error("no isolate");
    return found;
  };
  return {
    group,
    isolates,
    served,
    async read(isolate, rest) {
      const read: ClientRead = { key: KEY, slot: SLOT, level: "eventual", ...rest };
      return read.level === "strong" ? withRetries(async () => near(isolate).read(read)) : near(isolate).read(read);
    },
    async put(isolate, text) {
      const value = new TextEncoder().encode(text);
      const put = { kind: "put", slot: SLOT, key: KEY, value, contentType: "a/b", tags: ["t"] } as const;
      const reply = await withRetries(() => near(isolate).write(put));
      if (reply.status !== "ok") throw new Error(JSON.stringify(reply));
    },
  };
}

/**
 * Reads once a millisecond for `forMs`, through changing isolates and at changing levels. `each` gets every answer and
 * the time of its request.
 */
async function rage(
  { group, read }: Storm,
  forMs: number,
  each: (answer: ReadResult, beganMs: number, wish: Partial<ClientRead>) => void,
): Promise<void> {
  const wishes: readonly Partial<ClientRead>[] = [{ level: "eventual" }, { level: "bounded", boundMs: 600 }];
  const asked: Promise<void>[] = [];
  for (let at = 0; at < forMs; at++) {
    const wish = wishes[at % wishes.length] ?? {};
    const beganMs = group.clock.nowMs;
    asked.push(read(at, wish).then((answer) => each(answer, beganMs, wish)));
    await group.clock.pass(1_000 / (TIMES * LIMIT_PER_SECOND));
  }
  await group.clock.until(Promise.all(asked));
}

/** The most reads served within any second. */
function peakPerSecond(times: readonly number[]): number {
  let peak = 0;
  let first = 0;
  for (const [at, timeMs] of times.entries()) {
    while ((times[first] ?? timeMs) <= timeMs - 1_000) first += 1;
    peak = Math.max(peak, at - first + 1);
  }
  return peak;
}

describe("one key at 20 times what an object may serve", () => {
  test("is served to every client, and no object exceeds its limit", async () => {
    const world = await storm();
    await world.group.clock.until(world.put(0, "v"));
    const answers: ReadResult[] = [];
    await rage(world, 4_000, (answer) => answers.push(answer));
    expect(answers).toHaveLength(4_000);
    expect(new Set(answers.map(textOf))).toEqual(new Set(["v"]));
    const peaks = world.served.map(peakPerSecond);
    expect(Math.max(...peaks)).toBeLessThanOrEqual(LIMIT_PER_SECOND);
  });

  test("shows every strong read the latest write, and keeps the promise of bounded reads", async () => {
    const world = await storm();
    const { clock } = world.group;
    /** When the write of each value was acknowledged. */
    const acknowledged: number[] = [];
    let isDone = false;
    const write = async (): Promise<void> => {
      for (let at = 0; !isDone; at++) {
        await world.put(at, `${at}`);
        acknowledged[at] = clock.nowMs;
        expect(textOf(await world.read(at + 1, { level: "strong" }))).toBe(`${at}`);
        await new Promise<void>((resolve) => clock.after(150, resolve));
      }
    };
    const writing = write();
    await clock.pass(100);
    let copies = 0;
    await rage(world, 3_000, (answer, beganMs, { level, boundMs }) => {
      const seen = Number(textOf(answer));
      if (answer.status === "ok" && answer.level === level) copies += 1;
      if (level !== "bounded") return;
      const nextMs = acknowledged[seen + 1] ?? Number.POSITIVE_INFINITY;
      expect(beganMs - nextMs).toBeLessThanOrEqual(boundMs ?? 0);
    });
    isDone = true;
    await clock.until(writing);
    expect(acknowledged.length).toBeGreaterThan(5);
    expect(copies).toBeGreaterThan(1_000);
    expect(Math.max(...world.served.map(peakPerSecond))).toBeLessThanOrEqual(LIMIT_PER_SECOND);
  });

  test("disappears everywhere within a second after a purge, and at once from the isolate that purged it", async () => {
    const world = await storm();
    const { clock, hosts } = world.group;
    await clock.until(world.put(0, "v"));
    await rage(world, 1_000, () => undefined);
    let purgedMs = Number.POSITIVE_INFINITY;
    const purge = async (): Promise<void> => {
      const [done] = (await world.isolates[0]?.purge([{ kind: "tag", namespace: "", tag: "t" }], false)) ?? [];
      expect(done?.result.status).toBe("ok");
      purgedMs = clock.nowMs;
    };
    const purging = purge();
    const late: number[] = [];
    await rage(world, 2 * EVENTUAL_MS, (answer, beganMs) => {
      if (textOf(answer) !== undefined && beganMs > purgedMs) late.push(beganMs - purgedMs);
    });
    await purging;
    // Other isolates may serve the old value as long as a copy may last. If none did, this test would show nothing.
    expect(late.length).toBeGreaterThan(0);
    expect(Math.max(...late)).toBeLessThanOrEqual(EVENTUAL_MS);
    expect(hosts[0]?.failures).toEqual([]);
    const own = await clock.until(world.read(0, { level: "eventual" }));
    expect(textOf(own)).toBeUndefined();
  });
});

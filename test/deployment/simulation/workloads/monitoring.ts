// What operators read. It answers under all faults, it is true once they have ended, and watching it is cheap.

import type { ReplicaStatus } from "../../../../durable/wire/protocol.ts";
import {
  type ClusterView,
  clusterViewSchema,
  hotKeysReplySchema,
  type KeyView,
  type NamespacesView,
  namespacesSchema,
  slotsViewSchema,
  slowLogSchema,
  type VerifyView,
  verifyViewSchema,
} from "../../../../worker/admin/admin-schemas.ts";
import type { ObjectCall } from "../../../support/platform/deployment.ts";
import type { SeededRandom } from "../../../support/random.ts";
import type { Call, Space } from "../call.ts";
import { isChanging } from "../topologies.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import { fetchFrom, httpCall } from "./http-call.ts";
import type { Workload } from "./workload.ts";

const HIBERNATION_MS = 45_000;
/** A view waits for a few rounds of calls, each with a deadline. */
const VIEW_MS_MAX = 40_000;
const WATCH_MS = 300_000;
/** For each replica on the free plan. With one replica, that is a quarter of the plan's calls. */
const WATCH_CALLS_PER_DAY_MAX = 25_000;

interface View {
  readonly schema?: { safeParse(json: unknown): { readonly error?: unknown } };
  /** The number of keys in the home, or in the namespace. Undefined: a replica has not answered. */
  readonly keys?: (text: string, namespace: string) => number | undefined;
}

const VIEWS: Readonly<Record<string, View>> = {
  "GET /admin/v1/cluster": { schema: clusterViewSchema, keys: keysInCluster },
  "POST /admin/v1/check": { schema: clusterViewSchema, keys: keysInCluster },
  "GET /admin/v1/namespaces": { schema: namespacesSchema, keys: keysInNamespace },
  "GET /admin/v1/namespaces?wake=true": { schema: namespacesSchema, keys: keysInNamespace },
  "GET /v1/status": { keys: keysInStatus },
  "GET /metrics": { keys: keysInMetrics },
  "GET /metrics?replicas=none": {},
  "GET /admin/v1/slots": { schema: slotsViewSchema },
  "GET /admin/v1/hot-keys": { schema: hotKeysReplySchema },
  "GET /admin/v1/slow-log?limit=5": { schema: slowLogSchema },
  "GET /admin/v1/regions": {},
  "GET /admin/v1/homes": {},
  "POST /admin/v1/verify": { schema: verifyViewSchema },
};

export const monitoring = (world: World, random: SeededRandom): Workload => new Monitoring(world, random);

class Monitoring implements Workload {
  readonly #world: World;
  readonly #space: Space;
  #watchesLeft: number;
  #audits = 0;

  constructor(world: World, random: SeededRandom) {
    this.#world = world;
    this.#space = world.addSpace("monitoring");
    this.#watchesLeft = world.settings.HALO_PLAN === "free" && random.chance(0.5) ? 1 : 0;
  }

  step(visit: Visit): Promise<unknown> {
    const { random } = visit;
    if (random.chance(0.02)) return this.#watch(visit, 3_000, `?interval_ms=${random.pick([500, 10_000])}`);
    if (random.chance(0.3)) return this.#view(visit, random.pick(Object.keys(VIEWS)));
    return this.#write(visit, `k${random.below(20)}`, random.pick(["set", "set", "delete"] as const));
  }

  async audit(visit: Visit): Promise<void> {
    const [space, { random }] = [this.#space, visit];
    const key = `audit-${this.#audits++}`;
    const written = await this.#write(visit, key, "set");
    const hasHibernated = random.chance(0.5);
    await visit.sleep(hasHibernated ? HIBERNATION_MS : 0);
    const count = () =>
      visit.call({ label: "count", space, needs: "home", kind: "read" }, () =>
        visit.client(space).count({ consistency: "strong" }),
      );
    // The count wakes the shards.
    const earlier = hasHibernated ? undefined : await count();
    const views = [];
    for (const line of random.shuffled(Object.keys(VIEWS).filter((one) => VIEWS[one]?.keys)).slice(0, 3))
      views.push(await this.#view(visit, line));
    const counted = earlier ?? (await count());
    for (const call of views) {
      const shown =
        call.value?.status === 200 ? VIEWS[call.label]?.keys?.(call.value.text, space.namespace) : undefined;
      if (shown !== undefined && counted.value !== undefined && this.#isAtRest(call))
        this.#checkCount(call, shown, counted.value);
    }
    await this.#view(visit, "POST /admin/v1/verify");
    if (written.value !== undefined) await this.#inspect(visit, key, written.value);
    if (this.#watchesLeft-- > 0) await this.#checkCostOfWatching(visit);
  }

  /** Each reply is judged when it arrives. */
  judge(): void {}

  #checkCount(call: Call, shown: number, count: number): void {
    const world = this.#world;
    const hasOthers = world.calls.some(({ space }) => ![this.#space.namespace, "unused"].includes(space.namespace));
    // The old copies of moved keys count until their space is reclaimed (docs/operate/resize.md).
    const hasMoved = world.topologies.all.some(({ home, topology }) => home === this.#space.home && topology.moves);
    if (shown > count && hasMoved) return;
    world.count("key count is compared");
    if (shown === count || (shown > count && hasOthers && !call.label.includes("namespaces"))) return;
    world.violation("safety", "wrong key count", `${call.label} shows ${shown} keys, and there are ${count}`, { call });
  }

  #isAtRest({ startMs }: Call): boolean {
    const { health, topologies, nowMs } = this.#world;
    const [topology, ...later] = topologies.during(this.#space.home, startMs - HIBERNATION_MS, nowMs);
    const isCalm = health.during(startMs, nowMs).every(({ kind }) => kind === "slow_start");
    return isCalm && topology !== undefined && !isChanging(topology) && later.length === 0;
  }

  /** The call's value is the version that a `set` has stored. */
  #write(visit: Visit, key: string, method: "set" | "delete") {
    const halo = visit.client(this.#space);
    return visit.call({ label: `${method} ${key}`, space: this.#space, needs: [key], kind: "write" }, async () =>
      method === "set" ? (await halo.set(key, 1, { metadata: key })).version : void (await halo.delete(key)),
    );
  }

  /** A request that names a home needs a Directory to resolve it. Other views must answer whatever has failed. */
  async #view(visit: Visit, line: string) {
    const [world, space] = [this.#world, this.#space];
    const headers = { "Halo-Home": world.homes.length > 1 ? space.home : undefined };
    const call = await httpCall(world, visit, {
      space,
      line,
      headers,
      body: line.endsWith("verify") ? "{}" : undefined,
    });
    const { status, text = "" } = call.value ?? {};
    const active = world.health.during(call.startMs, call.endMs);
    const isAtLimit = active.some(({ kind }) => kind.endsWith("_limit"));
    const isExcused =
      ((status === 503 && active.length > 0) || (status === 507 && isAtLimit)) && world.homes.length > 1;
    if ((status !== 200 && !isExcused) || call.endMs - call.startMs > VIEW_MS_MAX)
      world.violation("containment", "view does not answer", `${line}: ${status} ${text.slice(0, 200)}`, { call });
    if (status !== 200) return call;
    const error = VIEWS[line]?.schema?.safeParse(JSON.parse(text)).error;
    if (error !== undefined) world.violation("safety", "view is malformed", `${line}: ${error}`, { call });
    const alarm = line.endsWith("verify")
      ? divergenceIn(text)
      : line.endsWith("check") && this.#isAtRest(call) && alarmIn(text);
    if (alarm)
      world.violation("true errors", "view reports a fault without a cause", `${line}: ${JSON.stringify(alarm)}`, {
        call,
      });
    return call;
  }

  async #inspect(visit: Visit, key: string, version: number): Promise<void> {
    const call = await httpCall(this.#world, visit, { space: this.#space, line: `GET /admin/v1/keys/${key}` });
    if (call.value?.status !== 200) return;
    const { entry, replicas } = JSON.parse(call.value.text) as KeyView;
    const isTrue = entry?.version === version && entry.metadata === key && entry.value === undefined;
    if (isTrue && replicas.every((replica) => (replica.version ?? version) === version)) return;
    this.#world.violation("safety", "wrong view of a key", call.value.text, { call });
  }

  async #checkCostOfWatching(visit: Visit): Promise<void> {
    const world = this.#world;
    const replicas = world.topologies.current(this.#space.home)?.shards.flatMap((shard) => shard.replicas).length ?? 1;
    const callsMax = (replicas * WATCH_CALLS_PER_DAY_MAX * WATCH_MS) / 86_400_000;
    const startMs = world.nowMs;
    let calls = 0;
    const count = ({ from }: ObjectCall) => from === "edge" && calls++;
    world.onCall.add(count);
    await this.#watch(visit, WATCH_MS, "", () => calls > callsMax);
    world.onCall.delete(count);
    if (calls > callsMax)
      world.violation("convergence", "watching is expensive", `${calls} calls in ${world.nowMs - startMs} ms`);
  }

  /** Reads the console's event stream. The reader is a browser, so it closes the stream even if the visit has ended. */
  async #watch(visit: Visit, ms: number, query: string, isDone = () => false): Promise<void> {
    const world = this.#world;
    const endMs = world.nowMs + ms;
    const response = await fetchFrom(world, visit, { space: this.#space, line: `GET /admin/v1/events${query}` });
    let views = 0;
    for await (const chunk of response.body ?? []) {
      if (Buffer.from(chunk).includes("event: cluster\n")) views++;
      if (world.nowMs >= endMs || isDone()) break;
    }
    if (views === 0 && (response.ok || world.health.during(endMs - ms, world.nowMs).length === 0))
      world.violation("containment", "event stream has no view", `status ${response.status}`);
  }
}

function divergenceIn(text: string): unknown {
  return (JSON.parse(text) as VerifyView).shards.find(({ replicas }) =>
    replicas.some(({ agrees }) => agrees === false),
  );
}

function alarmIn(text: string): unknown {
  const { ownership, shards } = JSON.parse(text) as ClusterView;
  return (
    ownership ??
    shards.flatMap(({ cannotCommit, replicas }) => [cannotCommit, ...replicas.map(({ fault }) => fault)]).find(Boolean)
  );
}

const sum = (numbers: readonly number[]) => numbers.reduce((all, one) => all + one, 0);

function keysInCluster(text: string): number | undefined {
  const { shards } = JSON.parse(text) as ClusterView;
  return shards.some(({ replicas }) => replicas.some(({ error }) => error))
    ? undefined
    : sum(shards.map(({ keys }) => keys));
}

function keysInNamespace(text: string, name: string): number | undefined {
  const { namespaces, unanswered } = JSON.parse(text) as NamespacesView;
  return unanswered.length > 0 ? undefined : (namespaces.find(({ namespace }) => namespace === name)?.keys ?? 0);
}

function keysInStatus(text: string): number | undefined {
  return keysOfMostAdvanced(
    (JSON.parse(text).shards as { replicas: ReplicaStatus[] }[]).map(({ replicas }) => replicas),
  );
}

function keysInMetrics(text: string): number | undefined {
  const series = (name: string) => [
    ...text.matchAll(new RegExp(`^halo_replica_${name}\\{.*shard="(\\d+)".* (\\d+)$`, "gm")),
  ];
  if (series("up").some(([, , value]) => value === "0")) return undefined;
  const last = series("last_index");
  const replicas = series("keys").map(([, shard, keys], at) => ({
    shard,
    keys: Number(keys),
    lastIndex: Number(last[at]?.[2]),
  }));
  return keysOfMostAdvanced([...Map.groupBy(replicas, ({ shard }) => shard).values()]);
}

function keysOfMostAdvanced(shards: readonly Pick<ReplicaStatus, "keys" | "lastIndex">[][]): number | undefined {
  if (shards.flat().some((replica) => "error" in replica)) return undefined;
  return sum(
    shards.map((replicas) => replicas.toSorted((left, right) => right.lastIndex - left.lastIndex)[0]?.keys ?? 0),
  );
}

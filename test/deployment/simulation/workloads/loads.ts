// `getOrSet` in front of an origin that numbers its answers, with every kind of invalidation. load-rules.ts judges it.

import { itemResultsOf } from "../../../../client/adapters/conditions.ts";
import type { GetOrSetOptions, LoadContext, PurgeScope, StoreOptions } from "../../../../client/index.ts";
import { storedKey, userKey } from "../../../../common/keys/keyspace.ts";
import { locationOf } from "../../../../routing/regions/region-distance.ts";
import { collidingKeys } from "../../../support/colliding-keys.ts";
import type { SeededRandom } from "../../../support/random.ts";
import { type Call, type CallError, type CallSpec, failureOf, type Space } from "../call.ts";
import { drawConsistency, drawOptions, drawVariant, type OptionTable } from "../draw.ts";
import type { Visit } from "../visit.ts";
import type { World } from "../world.ts";
import { abortAfter, checkCircuit, namedError, stampede } from "./caches.ts";
import { type Change, KeyHistory, type Load, type Read, type Route } from "./load-rules.ts";
import type { Workload } from "./workload.ts";

const TAGS = ["red", "blue"];
/** How a set or delete reaches its shard. In a batch or a transaction, it has a companion key. */
type Form = "alone" | "batch" | "transaction";
/** `#drawOptions` sets those with an empty list. */
const OPTIONS: OptionTable<Omit<GetOrSetOptions, keyof StoreOptions>> = {
  leaseMs: [1_000, 4_000, 15_000],
  waitMs: [0, 300, 9_000],
  onWaitTimeout: ["load", "throw"],
  earlyRefresh: [0.5, 2],
  fallbackAfterMs: [3_000],
  onUnavailable: ["fallback", "throw"],
  onRefreshError: [() => undefined],
  consistency: [],
  deadlineMs: [],
  signal: [],
  waitUntil: [],
  // The call's client has it.
  onError: [],
};

export const loads = (world: World, random: SeededRandom): Workload => new Loads(world, random);

class Loads implements Workload {
  readonly #world: World;
  readonly #space: Space;
  readonly #keys: readonly string[];
  readonly #routes: Readonly<Record<Route, number>>;
  readonly #results: Readonly<Record<Load["result"], number>>;
  readonly #impatientShare: number;
  readonly #changeShare: number;
  /** Undefined: each set and delete of this run is sent alone. */
  readonly #forms: Readonly<Record<Form, number>> | undefined;
  /** By key: the key that is written with it in batches and transactions. It is in any shard, and is never loaded. */
  readonly #companions: ReadonlyMap<string, string>;
  readonly #reads: Read[] = [];
  readonly #loads: Load[] = [];
  readonly #changes: Change[] = [];
  readonly #collisions: Change[] = [];
  /** By key: the other keys that collide with it in the filter of last changes. */
  readonly #colliding: ReadonlyMap<string, readonly string[]>;

  constructor(world: World, random: SeededRandom) {
    const rare = () => random.pick([0, 1, 3]);
    this.#world = world;
    this.#space = world.addSpace("loads");
    this.#keys = random.shuffled(["a/1", "a/é 2", "b/{t}3", "b/4?", "c/5"]).slice(0, 2 + random.below(3));
    const collidingWith = (key: string) =>
      collidingKeys(storedKey(this.#space.namespace, key)).map((stored) => userKey(stored).key);
    this.#colliding = new Map(this.#keys.map((key) => [key, collidingWith(key)]));
    this.#routes = { main: rare(), at: 1, near: rare() };
    this.#results = { value: 6, error: 1 + rare(), skip: rare(), nothing: rare() };
    this.#impatientShare = random.pick([0, 0, 0.03]);
    this.#changeShare = random.pick([0.05, 0.15, 0.25]);
    this.#forms = random.chance(0.5) ? { alone: 1, batch: 2, transaction: random.pick([0, 4, 4]) } : undefined;
    this.#companions = new Map(this.#keys.map((key) => [key, `companion/${random.below(1_000)}`]));
  }

  step(visit: Visit): Promise<unknown> {
    const { random } = visit;
    const [key, route] = [random.pick(this.#keys), drawVariant(random, this.#routes)];
    const { homes } = this.#world;
    const home = route === "main" ? homes[0] : random.pick([this.#space.home, ...homes]);
    const space = { ...this.#space, home };
    if (random.chance(this.#changeShare)) return this.#change(visit, key, space, route);
    const running = this.#loads.findLast(({ endMs }) => endMs > this.#world.nowMs);
    if (running !== undefined && random.chance(0.2)) return this.#collide(visit, running);
    const read = (one: Visit) => this.#read(one, key, space, route);
    return random.chance(0.15) ? stampede(this.#world, visit, read) : read(visit);
  }

  async audit(visit: Visit): Promise<void> {
    for (const key of this.#keys) await this.#read(visit, key, this.#space, "at");
  }

  judge(): void {
    for (const home of this.#world.homes) {
      for (const key of this.#keys) {
        const isOwn = (one: Read | Load) => one.key === key;
        const [reads, loads] = [this.#reads.filter(isOwn), this.#loads.filter(isOwn)];
        const records = { reads, loads, changes: this.#changes, collisions: this.#collisions };
        new KeyHistory(this.#world, key, home, records).check();
      }
    }
    checkCircuit(
      this.#world,
      this.#reads.map(({ call }) => call),
    );
  }

  #client(visit: Visit, { namespace, home }: Space, route: Route, defaults = {}) {
    const halo = visit.rootClient({ namespace, ...defaults });
    if (route !== "near") return route === "at" ? halo.at(home) : halo;
    // The visitors come from different towns.
    const place = locationOf(home);
    return halo.near({ cf: { ...place, latitude: `${Number(place.latitude) + visit.random.below(20) / 100}` } });
  }

  /** A transaction that the companion's shard coordinates may lock the key, so calls then depend on that shard too. */
  #needs(key: string): readonly string[] {
    return this.#forms?.transaction ? [key, this.#companions.get(key) as string] : [key];
  }

  /** Sets every option that the lifetime allows, so the result replaces earlier options completely. */
  #drawStoreOptions(random: SeededRandom): StoreOptions {
    const ms = random.pick([700, 2_500, 2_500, 8_000, 100_000, 1e9]);
    const windows = {
      staleWhileRevalidateMs: random.pick([0, 0, 1_500, 30_000]),
      staleIfErrorMs: random.pick([0, 4_000, 60_000]),
    };
    const labels = { tags: TAGS.filter(() => random.chance(0.6)), metadata: "loaded" };
    type Kind = Exclude<keyof StoreOptions, keyof typeof windows | keyof typeof labels>;
    const kind = drawVariant<Kind>(random, { ttlMs: 6, expiresAt: 1, slidingMs: 1 });
    const time = kind === "expiresAt" ? Math.ceil(this.#world.nowMs) + ms : ms;
    return { ...labels, ...(kind !== "slidingMs" && windows), [kind]: time };
  }

  #drawOptions(visit: Visit) {
    const { random } = visit;
    const impatience = {
      ...drawOptions(random, { deadlineMs: [20, 200], fallbackAfterMs: [30, 300] }, this.#impatientShare),
      ...(random.chance(this.#impatientShare) && { signal: abortAfter(visit, random.logarithmic(5, 2_000)) }),
    };
    const options: GetOrSetOptions = {
      ...drawOptions(random, OPTIONS, 0.15),
      ...this.#drawStoreOptions(random),
      ...(random.chance(0.6) && { waitUntil: visit.invocation.waitUntil }),
      consistency: drawConsistency(random),
      ...impatience,
    };
    const role = options.onUnavailable === "throw" ? "store" : "cache";
    return { options, role: Object.keys(impatience).length > 0 ? "impatient" : role } as const;
  }

  #read(visit: Visit, key: string, space: Space, route: Route): Promise<unknown> {
    const { options, role } = this.#drawOptions(visit);
    const { signal, tags, metadata, expiresAt, slidingMs, ...defaults } = options;
    const usesDefaults = visit.random.chance(0.3);
    let read: Read;
    // Race: the store in `waitUntil` fails during the visit's next call, which is not to blame.
    const onError = (error: CallError) => {
      if (!Number.isFinite(read.call.endMs)) read.call.hidden.push(error);
    };
    const halo = this.#client(visit, space, route, { onError, ...(usesDefaults && defaults) });
    const given = usesDefaults ? { signal, tags, metadata, expiresAt, slidingMs } : options;
    const label = `getOrSet ${key} (${route}${options.waitUntil ? ", waitUntil" : ""})`;
    const expects = ["Aborted"];
    const explain = (error: CallError) => {
      if (error.name === "OriginError" || error.slug === "loader-timeout") return { source: "failed" } as const;
      if (error.slug === "fill-wait-timeout") return { source: "gave up" } as const;
      throw error;
    };
    const onReturn = () => {
      read.hasReturned = true;
    };
    return visit.call<NonNullable<Read["call"]["value"]>>(
      { label, space, needs: this.#needs(key), kind: "write", role, expects },
      () =>
        halo
          .getOrSetEntry(key, (context) => this.#load(read, context), given)
          .finally(onReturn)
          .catch(explain),
      (call) => {
        read = { key, route, visit, options, call, hasReturned: false };
        this.#reads.push(read);
      },
    );
  }

  async #load(read: Read, { signal, setOptions, skip }: LoadContext): Promise<number | undefined> {
    const { key, call, visit } = read;
    const [world, { random }] = [this.#world, visit];
    const changed = random.chance(0.2) ? this.#drawStoreOptions(random) : undefined;
    const load: Load = {
      id: this.#loads.length,
      key,
      call,
      read,
      options: { ...(changed ?? read.options), tags: [...(read.options.tags ?? []), ...(changed?.tags ?? [])] },
      isFallback: failureOf(call) !== undefined,
      isLate: read.hasReturned,
      result: drawVariant(random, this.#results),
      startMs: world.nowMs,
      endMs: Number.POSITIVE_INFINITY,
    };
    this.#loads.push(load);
    signal.addEventListener("abort", () => {
      if (load.endMs > world.nowMs) Object.assign(load, { result: "error", endMs: world.nowMs });
    });
    const ms = random.pick([1, 20, 20, 200, 500, 500, 2_500, 6_000]);
    world.note(call.edge, `load ${load.id} of ${key}: ${load.result} in ${ms} ms, ${JSON.stringify(load.options)}`);
    await visit.sleep(ms);
    load.endMs = Math.min(load.endMs, world.nowMs);
    if (load.result === "error") throw namedError("OriginError");
    if (changed !== undefined) setOptions(changed);
    if (load.result === "skip") skip();
    return load.result === "nothing" ? undefined : load.id;
  }

  /** Deletes the keys that collide with the key of a running load. Its value must be stored all the same. */
  #collide(visit: Visit, { key, call: { space } }: Load): Promise<unknown> {
    const others = this.#colliding.get(key) ?? [];
    const halo = this.#client(visit, space, "at");
    return visit.call(
      { label: `delete the keys that collide with ${key}`, space, needs: "home", kind: "write", isPurge: true },
      () => halo.purge({ keys: others }),
      (call) => this.#collisions.push({ call, visit, homes: [space.home], keys: [key] }),
    );
  }

  #write(visit: Visit, kind: "set" | "delete", key: string, space: Space, route: Route): Promise<unknown> {
    const { random, app } = visit;
    const halo = this.#client(visit, space, route);
    const [id, options] = [this.#loads.length, this.#drawStoreOptions(random)];
    const form = this.#forms === undefined ? "alone" : drawVariant(random, this.#forms);
    const companion = this.#companions.get(key) as string;
    // The shard of a transaction's first key coordinates it.
    const keys = form === "alone" ? [key] : random.shuffled([key, companion]);
    const operations = () => keys.map((one) => (kind === "set" ? app.op.set(one, id, options) : app.op.delete(one)));
    const sends: Record<Form, () => Promise<unknown>> = {
      alone: () => (kind === "set" ? halo.set(key, id, options) : halo.delete(key)),
      async batch() {
        const result = (await itemResultsOf(halo.batch(operations())))[keys.indexOf(key)];
        if (result?.ok === false) throw result.error;
      },
      transaction: () => halo.transaction({ onSuccess: operations() }),
    };
    const spec: CallSpec = {
      label: `${kind} ${keys} ${kind === "set" ? id : ""}${form === "alone" ? "" : ` in a ${form}`}`,
      space,
      needs: form === "alone" ? this.#needs(key) : keys,
      kind: "write",
      ...(form === "transaction" && { coordinator: keys[0], expects: ["HaloConflictError"] }),
    };
    return visit.call(spec, sends[form], (call: Call) => {
      const { startMs } = call;
      this.#changes.push({ call, visit, homes: [space.home], keys: [key] });
      if (kind === "set") this.#loads.push({ id, key, call, options, result: "value", startMs, endMs: startMs });
    });
  }

  #change(visit: Visit, key: string, space: Space, route: Route): Promise<unknown> {
    const { random } = visit;
    type Kind = Exclude<keyof PurgeScope, "soft" | "locksAndLimits"> | "set" | "delete";
    const kind = drawVariant<Kind>(random, { set: 2, delete: 3, keys: 2, tags: 3, prefixes: 2, all: 1 });
    if (kind === "set" || kind === "delete") return this.#write(visit, kind, key, space, route);
    const halo = this.#client(visit, space, route);
    const [prefix, tag] = [key.slice(0, 2), kind === "tags" ? random.pick(TAGS) : undefined];
    const [scope, keys] = {
      keys: [[key], [key]] as const,
      tags: [[tag], this.#keys] as const,
      prefixes: [[prefix], this.#keys.filter((one) => one.startsWith(prefix))] as const,
      all: [true, this.#keys] as const,
    }[kind];
    const isSoft = random.chance(0.3);
    const purge = { [kind]: scope, ...(isSoft && { soft: true }) };
    const homes = route === "at" ? [space.home] : this.#world.homes;
    const label = `purge ${JSON.stringify(purge)} (${route})`;
    return visit.call(
      { label, space, needs: route === "at" ? "home" : "homes", kind: "write", isPurge: true },
      () => halo.purge(purge),
      (call) => this.#changes.push({ call, visit, homes, keys, tag, isSoft }),
    );
  }
}
